package acl

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"repld/internal/redis/commands"
	"repld/internal/redis/glob"
)

// List says which named users there are, and what each may do, in the words of Redis' ACL files:
//
//	user shop on >password ~cart:* +@read +@write +@connection
//	user report on #sha256-of-a-password %R~* +@read +@connection
//
// A user begins with nothing: off, no password, no commands, no keys. Rules apply from left to right.
type List struct {
	Users map[string]*User
	Names []string // in the order of the file
}

// User is one user. It does not change once the file is read.
type User struct {
	Name      string
	Rules     string // as written, passwords hidden
	On        bool
	Passwords [][sha256.Size]byte
	Commands  map[string]bool // by full name
	keys      []aclPattern
	channels  [][]byte // patterns
	nopass    bool
	open      bool // see isOpen

	rights            string // see Rights
	scriptsRestricted bool   // see ScriptsRestricted
}

// aclPattern lets read or write keys that match.
type aclPattern struct {
	glob        []byte
	read, write bool
}

// ErrFile is an ACL file that cannot be understood.
var ErrFile = errors.New("acl")

const longestUser = 64

// Parse reads an ACL file. Lines that begin with '#' and empty ones are passed over. Every rule is understood or refused: one that was passed over would let somebody do what
// the file forbids.
func Parse(t *commands.Table, text string) (*List, error) {
	a, seen := &List{Users: map[string]*User{}}, map[string]bool{}
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		u, err := parseUser(t, words)
		if err == nil && seen[u.Name] {
			err = fmt.Errorf("user %s is defined twice", u.Name)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: line %d: %w", ErrFile, i+1, err)
		}
		seen[u.Name] = true
		if u.open {
			continue
		}
		a.Users[u.Name] = u
		a.Names = append(a.Names, u.Name)
	}
	if len(seen) == 0 {
		return nil, fmt.Errorf("%w: the file defines no users", ErrFile)
	}
	return a, nil
}

func parseUser(t *commands.Table, words []string) (*User, error) {
	if words[0] != "user" || len(words) < 2 || !commands.NameOK([]byte(words[1])) || len(words[1]) > longestUser {
		return nil, fmt.Errorf("expected: user NAME RULE..., where NAME has at most %d characters", longestUser)
	}
	u := &User{Name: words[1], Commands: map[string]bool{}}
	said := []string{"user", u.Name}
	for i, rule := range words[2:] {
		if err := u.apply(t, rule); err != nil {
			return nil, fmt.Errorf("user %s: rule %d: %w", u.Name, i+1, err) // not the rule's text: it may be a password
		}
		if rule[0] == '>' || rule[0] == '#' {
			rule = rule[:1] + "***"
		}
		said = append(said, rule)
	}
	if u.open = u.isOpen(t); u.On && u.nopass && !u.open {
		return nil, fmt.Errorf("user %s: nopass is only allowed for a default user with all permissions; set a password, or use the unix socket's file permissions for access without one", u.Name)
	}
	if u.On && len(u.Passwords) == 0 && !u.nopass {
		return nil, fmt.Errorf("user %s is enabled but has no password; add one with >PASSWORD", u.Name)
	}
	u.Rules = strings.Join(said, " ")
	u.rights, u.scriptsRestricted = rightsOf(words), u.restrictsScripts(t)
	return u, nil
}

func (u *User) apply(t *commands.Table, rule string) error {
	rest := rule[1:]
	switch strings.ToLower(rule) {
	case "on", "off":
		u.On = strings.EqualFold(rule, "on")
		return nil
	case "allkeys":
		u.keys = []aclPattern{{glob: []byte("*"), read: true, write: true}}
		return nil
	case "resetkeys":
		u.keys = nil
		return nil
	case "allcommands":
		return u.allow(t, "@all", true)
	case "nocommands":
		return u.allow(t, "@all", false)
	case "allchannels":
		u.channels = [][]byte{[]byte("*")}
		return nil
	case "resetchannels":
		u.channels = nil
		return nil
	case "nopass", "resetpass":
		u.nopass, u.Passwords = strings.EqualFold(rule, "nopass"), nil
		return nil
	case "reset":
		*u = User{Name: u.Name, Commands: map[string]bool{}}
		return nil
	}
	if slices.Contains(idle, strings.ToLower(rule)) {
		return nil
	}
	switch rule[0] {
	case '>':
		if rest == "" {
			return errors.New("empty password")
		}
		u.nopass, u.Passwords = false, append(u.Passwords, sha256.Sum256([]byte(rest)))
	case '#':
		b, err := hex.DecodeString(rest)
		if err != nil || len(b) != sha256.Size {
			return errors.New("# must be followed by 64 hexadecimal digits, the SHA-256 of a password")
		}
		u.nopass, u.Passwords = false, append(u.Passwords, [sha256.Size]byte(b))
	case '~':
		u.addKeys(aclPattern{glob: []byte(rest), read: true, write: true})
	case '%':
		mode, glob, ok := strings.Cut(rest, "~")
		mode = strings.ToUpper(mode)
		if !ok || mode == "" || strings.Trim(mode, "RW") != "" {
			return errors.New("invalid key permission: expected %R~pattern, %W~pattern or %RW~pattern")
		}
		u.addKeys(aclPattern{glob: []byte(glob), read: strings.Contains(mode, "R"), write: strings.Contains(mode, "W")})
	case '+', '-':
		return u.allow(t, strings.ToLower(rest), rule[0] == '+')
	case '&':
		u.channels = append(u.channels, []byte(rest))
	case '(':
		return errors.New("selectors are not supported; give these permissions to a separate user")
	default:
		return errors.New("unknown rule; a password must begin with >")
	}
	return nil
}

// addKeys lets the user access keys of a pattern. As in Redis a pattern that is there already gets the rights besides its own: %R~x %W~x is ~x.
func (u *User) addKeys(p aclPattern) {
	for i, q := range u.keys {
		if string(q.glob) == string(p.glob) {
			u.keys[i].read, u.keys[i].write = q.read || p.read, q.write || p.write
			return
		}
	}
	u.keys = append(u.keys, p)
}

// allow lets the user execute a command, a subcommand or a category, or not.
func (u *User) allow(t *commands.Table, what string, yes bool) error {
	found := false
	t.Each(func(c *commands.Command) {
		container, _, _ := strings.Cut(c.Full, "|")
		if what == "@all" || what == c.Full || what == container || slices.Contains(c.Categories(), what) {
			u.Commands[c.Full], found = yes, true
		}
	})
	if !found && !slices.Contains(foreign, what) {
		return errors.New("unknown command or category")
	}
	return nil
}

const (
	errNoPermCommand = "NOPERM this user has no permissions to run the '%s' command"
	errNoPermKeys    = "NOPERM this user has no permissions to access one of the keys used as arguments"
	errNoPermChannel = "NOPERM this user has no permissions to access one of the channels used as arguments"
)

// MayChannel reports whether the user may publish to a channel or subscribe to it. A pattern to subscribe to has to be one of the user's own, word for word: what it matches cannot be
// compared with what others match.
func (u *User) MayChannel(name []byte, pattern bool) bool {
	return slices.ContainsFunc(u.channels, func(p []byte) bool {
		return string(p) == "*" || pattern && string(p) == string(name) || !pattern && glob.Match(p, name, false)
	})
}

// Refuses is the error that keeps a user from executing a command, "" if none does. What authenticates is open to all. Commands inside REPLD.ONCE and REPLD.RECEIPT are looked at, too.
func (u *User) Refuses(t *commands.Table, cmd *commands.Command, args [][]byte) string {
	for cmd != nil && cmd.ArityOK(len(args)) {
		if !cmd.Has(commands.NoAuth) && !u.Commands[cmd.Full] {
			return fmt.Sprintf(errNoPermCommand, cmd.Full)
		}
		if !u.mayKeys(cmd, args) {
			return errNoPermKeys
		}
		if !u.mayChannels(cmd, args) {
			return errNoPermChannel
		}
		switch cmd.Name {
		case "repld.once":
			args = args[3:]
		case "repld.receipt":
			args = args[1:]
		default:
			return ""
		}
		cmd, _ = t.Lookup(args)
	}
	return "" // the command itself says what is wrong
}

// mayChannels reports whether the user may publish to, or listen to, all channels that args name.
func (u *User) mayChannels(cmd *commands.Command, args [][]byte) bool {
	switch cmd.Name {
	case "publish", "spublish":
		args = args[:2]
	case "subscribe", "psubscribe", "ssubscribe":
	default:
		return true
	}
	return !slices.ContainsFunc(args[1:], func(name []byte) bool { return !u.MayChannel(name, cmd.Name == "psubscribe") })
}

// mayKeys reports whether all keys that args name may be accessed as the command does. KV.RANGE names none and answers values of any: it is for those who may read all.
func (u *User) mayKeys(cmd *commands.Command, args [][]byte) bool {
	if cmd.Name == "kv.range" {
		return slices.ContainsFunc(u.keys, func(p aclPattern) bool { return p.read && string(p.glob) == "*" })
	}
	may := true
	ok := cmd.EachKey(args, func(i int, a commands.Access) bool {
		may = may && u.MayKey(args[i], a.Read, a.Write)
		return true
	})
	switch cmd.Name {
	case "sort", "sort_ro":
		may = may && u.maySort(args)
	}
	return may || !ok // the command itself refuses what has no such keys
}

// MayReadAll reports whether the user may read every key.
func (u *User) MayReadAll() bool {
	return slices.ContainsFunc(u.keys, func(p aclPattern) bool { return p.read && string(p.glob) == "*" })
}

// maySort looks at what SORT names behind its key: patterns of other keys, which are for those who may read all.
func (u *User) maySort(args [][]byte) bool {
	all := u.MayReadAll()
	for i := 2; i+1 < len(args); i++ {
		next := args[i+1]
		switch {
		case commands.EqualFold(args[i], "limit"):
			i += 2
			continue
		case commands.EqualFold(args[i], "by") && slices.Contains(next, '*') && !all,
			commands.EqualFold(args[i], "get") && string(next) != "#" && !all:
			return false
		case commands.EqualFold(args[i], "store"), commands.EqualFold(args[i], "by"), commands.EqualFold(args[i], "get"):
			i++
		}
	}
	return true
}

func (u *User) MayKey(key []byte, read, write bool) bool {
	return slices.ContainsFunc(u.keys, func(p aclPattern) bool {
		return (!read || p.read) && (!write || p.write) && glob.Match(p.glob, key, false)
	})
}

// Same reports whether a user is what it was; nil is one who is not in the file.
func (u *User) Same(v *User) bool {
	if u == nil || v == nil {
		return u == v
	}
	return u.Rules == v.Rules && slices.Equal(u.Passwords, v.Passwords)
}
