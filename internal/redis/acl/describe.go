package acl

import "strings"

// Description is a user as ACL GETUSER shows it.
type Description struct {
	Flags, Passwords         []string
	Commands, Keys, Channels string
}

// Describe returns the user's permissions in ACL syntax. Each password is shown as "***".
func (u *User) Describe() Description {
	d := Description{Flags: []string{"off"}, Commands: "-@all"}
	if u.On {
		d.Flags[0] = "on"
	}
	for range u.Passwords {
		d.Passwords = append(d.Passwords, "***")
	}
	for _, rule := range strings.Fields(u.Rules)[2:] {
		switch lower := strings.ToLower(rule); {
		case lower == "allcommands" || lower == "+@all":
			d.Commands = "+@all"
		case lower == "nocommands" || lower == "-@all" || lower == "reset":
			d.Commands = "-@all"
		case rule[0] == '+' || rule[0] == '-':
			d.Commands += " " + lower
		}
	}
	var keys, channels []string
	for _, p := range u.keys {
		sign := "~"
		switch {
		case !p.write:
			sign = "%R~"
		case !p.read:
			sign = "%W~"
		}
		keys = append(keys, sign+string(p.glob))
	}
	for _, p := range u.channels {
		channels = append(channels, "&"+string(p))
	}
	d.Keys, d.Channels = strings.Join(keys, " "), strings.Join(channels, " ")
	return d
}
