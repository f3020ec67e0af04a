package acl

import (
	"encoding/hex"
	"strings"
)

// Description is a user as ACL GETUSER shows it.
type Description struct {
	Flags, Passwords         []string
	Commands, Keys, Channels string
}

// Describe returns the user's permissions in ACL syntax. The passwords of a replicated user are
// shown as hashes, and those of the operator's file as "***".
func (u *User) Describe() Description {
	d := Description{Flags: []string{"off"}, Commands: strings.Join(u.commandRules, " ")}
	if u.On {
		d.Flags[0] = "on"
	}
	if u.nopass {
		d.Flags = append(d.Flags, "nopass")
	}
	for _, hash := range u.Passwords {
		text := "***"
		if u.Replicated {
			text = hex.EncodeToString(hash[:])
		}
		d.Passwords = append(d.Passwords, text)
	}
	if len(u.commandRules) == 0 || u.commandRules[0] != "+@all" {
		d.Commands = strings.TrimSpace("-@all " + d.Commands)
	}
	if u.events {
		d.Commands += " " + EventsRule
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
	if u.history {
		keys = append(keys, HistoryRule)
	}
	for _, p := range u.channels {
		channels = append(channels, "&"+string(p))
	}
	d.Keys, d.Channels = strings.Join(keys, " "), strings.Join(channels, " ")
	return d
}
