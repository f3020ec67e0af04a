package acl

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// Login is a user together with the password that a connection has given. It is immutable.
type Login struct {
	User     *User
	Password [sha256.Size]byte
	rights   string
}

// NewLogin returns the login of u with the password that has the given hash.
func NewLogin(u *User, password [sha256.Size]byte) *Login {
	l := &Login{User: u, Password: password, rights: u.rights}
	if u.Replicated {
		l.rights = fmt.Sprintf("#%x %s", password, u.rights)
	}
	return l
}

// Rights returns what accompanies a forwarded command, for [RightsCache.Login] to parse on the
// active: the permissions, preceded for a replicated user by the hash of the login's password. It
// returns "" for nil, which is the unrestricted default user.
func (l *Login) Rights() string {
	if l == nil {
		return ""
	}
	return l.rights
}

// HasRightsOf reports whether the login's user has the permissions of u, written the same way.
func (l *Login) HasRightsOf(u *User) bool { return l.User.rights == u.rights }

// ValidIn reports whether the connection may stay open once list is in force: the same login would
// succeed, and would give the same permissions. The user's other passwords do not matter, so a
// password can be replaced without closing the connections that use the new one.
func (l *Login) ValidIn(list *List) bool {
	u, v := l.User, list.Get(l.User.Name)
	return v != nil && v.On && slices.Contains(v.Passwords, l.Password) && (l.HasRightsOf(v) || u.samePermissions(v))
}

func (u *User) samePermissions(v *User) bool {
	sameKeys := func(p, q aclPattern) bool {
		return p.read == q.read && p.write == q.write && bytes.Equal(p.glob, q.glob)
	}
	sameArgs := func(a, b []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	return u.history == v.history && u.events == v.events && u.mayRunAllOf(v) && v.mayRunAllOf(u) &&
		maps.EqualFunc(u.firstArgs, v.firstArgs, sameArgs) &&
		slices.EqualFunc(u.keys, v.keys, sameKeys) && slices.EqualFunc(u.channels, v.channels, bytes.Equal)
}

func (u *User) mayRunAllOf(v *User) bool {
	for name, allowed := range v.Commands {
		if allowed && !u.Commands[name] {
			return false
		}
	}
	return true
}
