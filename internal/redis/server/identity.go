package server

import (
	"crypto/sha256"
	"crypto/subtle"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/info"
)

// identity is who a session's client is, and what it may do. Only the goroutine that drives the
// session changes it. Others read user only under the lock of [monitors], and may use
// [identity.currentLogin].
type identity struct {
	srv    *Server
	client *info.Client
	end    *ending.State

	required          bool      // the listener requires authentication
	authed            bool      // the client has authenticated, or need not
	user              *acl.User // nil for the unrestricted default user
	markAuthenticated func()    // notifies the connection limiter
	delayedReply      delayedAuthReply

	// login is nil for the default user outside the file, and on a link unless it executes a
	// request of a replicated user. It must be valid in users.
	login        atomic.Pointer[acl.Login]
	users        *atomic.Pointer[acl.List]
	changesUsers atomic.Bool // see [Server.AwaitDisconnected]
}

// name returns the name of the user.
func (id *identity) name() string {
	if id.user == nil {
		return "default"
	}
	return id.user.Name
}

// host returns the client's host, or "unix socket".
func (id *identity) host() string {
	host, _, err := net.SplitHostPort(id.client.Addr)
	if err != nil || id.client.Unix {
		return "unix socket"
	}
	return host
}

// mustLogin reports whether the client must authenticate before it runs commands. On a listener
// without authentication, every client is the unrestricted "default" user, unless the ACL file
// defines that user.
func (id *identity) mustLogin() bool {
	list := id.srv.users.file.Load()
	return id.required && (id.srv.password() != "" || list != nil) || list != nil && list.Users["default"] != nil
}

// authenticate checks the credentials and returns the login. It compares hashes in constant time,
// for unknown users too, so timing reveals neither the password nor its length.
//
// If the ACL file does not define "default", that user is unrestricted. It authenticates with the
// configured password or, as in Redis, with any password if none is required.
func (id *identity) authenticate(list *acl.List, secret Secret, name, password []byte) (l *acl.Login, ok bool) {
	got := sha256.Sum256(password)
	if u := list.Get(string(name)); u != nil {
		for _, want := range u.Passwords {
			ok = subtle.ConstantTimeCompare(want[:], got[:]) == 1 || ok
		}
		if !ok || !u.On {
			return nil, false
		}
		return acl.NewLogin(u, got), true
	}
	want := sha256.Sum256([]byte(secret))
	ok = subtle.ConstantTimeCompare(want[:], got[:]) == 1 && secret != ""
	return nil, string(name) == "default" && (ok || secret == "" && !id.mustLogin())
}

// refuses returns why the user may not execute a command, or "".
func (id *identity) refuses(cmd *commands.Command, args [][]byte) string {
	if id.user == nil {
		return ""
	}
	return id.user.DenyReason(id.srv.shared.Table, cmd, args)
}

// logDenied adds a command that the user may not execute to ACL LOG.
func (id *identity) logDenied(cmd *commands.Command, args [][]byte, context string) {
	if d := id.user.Check(id.srv.shared.Table, cmd, args); d != nil {
		id.logEvent(acl.Event{Denial: *d, Context: context, User: id.user.Name})
	}
}

func (id *identity) logEvent(e acl.Event) {
	now := time.Now()
	id.srv.aclLog.Add(e, strings.TrimSpace(string(id.client.ListLine(now))), now)
}

func aclContext(inTransaction bool) string {
	if inTransaction {
		return "multi"
	}
	return "toplevel"
}
