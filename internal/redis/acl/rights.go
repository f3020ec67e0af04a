package acl

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"repld/internal/redis/commands"
)

// rightsOf returns a user's ACL line without the authentication rules.
func rightsOf(words []string) string {
	rules := slices.DeleteFunc(slices.Clone(words[2:]), func(rule string) bool {
		return isPasswordRule(rule) || strings.EqualFold(rule, "on")
	})
	return strings.Join(slices.Concat(words[:2], rules), " ")
}

// Rights returns the user's permissions without passwords, for RightsCache.User to parse on another
// node. It returns "" for nil, which is the unrestricted default user.
func (u *User) Rights() string {
	if u == nil {
		return ""
	}
	return u.rights
}

// RightsCache parses the rights that come with forwarded commands. The zero value is ready.
type RightsCache struct {
	mu    sync.Mutex
	users map[string]*User
}

const maxCachedRights = 4096

// User is the inverse of User.Rights.
func (c *RightsCache) User(t *commands.Table, rights string) (*User, error) {
	if rights == "" {
		return nil, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if u := c.users[rights]; u != nil {
		return u, nil
	}
	words := strings.Fields(rights)
	if len(words) == 0 {
		return nil, errors.New("missing user name")
	}
	u, err := parseUser(t, words)
	if err != nil {
		return nil, err
	}
	if c.users == nil || len(c.users) >= maxCachedRights {
		c.users = map[string]*User{}
	}
	c.users[rights] = u
	return u, nil
}

// ScriptsRestricted reports whether the user may run scripts but lacks access to some command, key
// or channel that a script can use.
func (u *User) ScriptsRestricted() bool { return u != nil && u.scriptsRestricted }

func (u *User) restrictsScripts(t *commands.Table) bool {
	runs, all := false, u.mayAccessAllKeysAndChannels()
	t.Each(func(c *commands.Command) {
		runs = runs || c.RunsScript() && u.Commands[c.Full]
		all = all && (u.Commands[c.Full] || c.Has(commands.NoScript))
	})
	return runs && !all
}

func (u *User) mayAccessAllKeysAndChannels() bool {
	all := func(p aclPattern) bool { return p.read && p.write && string(p.glob) == "*" }
	return slices.ContainsFunc(u.keys, all) && u.MayAccessChannel([]byte("*"), true)
}

// MayMonitor reports whether MONITOR shows the user a command sent by author. The user must be
// allowed to run the command and to read all data that its arguments refer to.
func (u *User) MayMonitor(t *commands.Table, author *User, cmd *commands.Command, args [][]byte) bool {
	switch {
	case u == nil:
		return true
	case u.DenyReason(t, cmd, args) != "":
		return false
	case author != nil && author.Name == u.Name, u.MayReadAll():
		return true
	case len(args) == 1, cmd.Name == "auth", cmd.Name == "publish", cmd.Name == "spublish":
		return true // no arguments, redacted ones, or a channel that DenyReason has checked
	case cmd.RunsScript():
		return false // the source and arguments can refer to any key
	}
	keys, readable := 0, true
	valid := cmd.EachKey(args, func(i int, _ commands.KeyAccess) bool {
		keys++
		readable = u.MayAccessKey(args[i], true, false)
		return readable
	})
	return valid && readable && keys > 0
}

// MaySeeSlowlogArgs reports whether SLOWLOG shows the user the arguments of a command of the named
// user. The slow log shortens arguments, so they cannot be checked one by one.
func (u *User) MaySeeSlowlogArgs(author string, cmd *commands.Command) bool {
	if u == nil || u.Name == author {
		return true
	}
	return u.MayReadAll() && (!cmd.Has(commands.PubSub) || u.MayAccessChannel([]byte("*"), true))
}
