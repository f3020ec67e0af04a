package server

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"log/slog"
	"net"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
)

const errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."

// mustLogin reports whether the client must authenticate before it runs commands. On a listener
// without authentication, every client is the unrestricted "default" user, unless the ACL file
// defines that user.
func (s *Session) mustLogin() bool {
	list := s.srv.acl.Load()
	return s.auth && (s.srv.password() != "" || list != nil) || list != nil && list.Users["default"] != nil
}

// login switches the session to the named user. It returns false if the credentials are wrong.
func (s *Session) login(name, password []byte) bool {
	list, secret := s.srv.acl.Load(), s.srv.password()
	u, ok := s.authenticate(list, secret, name, password)
	if !ok {
		return false
	}
	s.setUser(u)
	s.setAuthed(true)
	if s.srv.acl.Load() != list || s.srv.password() != secret {
		s.closing = true // a concurrent reload may have missed this session, so force a reconnect
	}
	return true
}

// authenticate checks the credentials and returns the user. It compares hashes in constant time,
// for unknown users too, so timing reveals neither the password nor its length.
//
// If the ACL file does not define "default", that user is unrestricted. It authenticates with the
// configured password or, as in Redis, with any password if none is required.
func (s *Session) authenticate(list *acl.List, secret Secret, name, password []byte) (u *acl.User, ok bool) {
	got := sha256.Sum256(password)
	if list != nil {
		u = list.Users[string(name)]
	}
	if u != nil {
		for _, want := range u.Passwords {
			ok = subtle.ConstantTimeCompare(want[:], got[:]) == 1 || ok
		}
		return u, ok && u.On
	}
	want := sha256.Sum256([]byte(secret))
	ok = subtle.ConstantTimeCompare(want[:], got[:]) == 1 && secret != ""
	return nil, string(name) == "default" && (ok || secret == "" && !s.mustLogin())
}

// delayedAuthReply is a reply to a wrong password that is delayed to slow down guessing.
type delayedAuthReply struct {
	wait  time.Duration // 0 if no reply is pending
	quiet bool          // the client wants no reply
}

// failLogin logs a wrong password and replies with an error. The delay of the reply grows with
// repeated failures, and commands pipelined after it wait too.
func (c *call) failLogin(user []byte) error {
	s := c.s
	host := s.clientHost()
	name := "unknown" // an unknown user name may be a misplaced password
	if list := s.srv.acl.Load(); string(user) == "default" || list != nil && list.Users[string(user)] != nil {
		name = string(user)
	}
	s.srv.opts.LogLimiter.Log(host+" "+name, "wrong password", slog.String("user", name), slog.String("from", host))
	denial := acl.Denial{Reason: acl.ReasonAuth, Object: string(c.Args[0])}
	s.logACLEvent(acl.Event{Denial: denial, Context: aclContext(c.InExec), User: name})
	s.delayedAuth.wait = s.srv.authThrottle.RecordFailure(host)
	if s.delayedAuth.wait == 0 || c.InExec {
		s.delayedAuth.wait = 0
		return c.Fail(errWrongPass)
	}
	s.delayedAuth.quiet = s.next > 0 && s.batch[s.next-1].quiet
	s.deferRestOfBatch()
	return commands.ErrReplied
}

// clientHost returns the client's host, or "unix socket".
func (s *Session) clientHost() string {
	host, _, err := net.SplitHostPort(s.info.Addr)
	if err != nil || s.info.Unix {
		return "unix socket"
	}
	return host
}

// sendDelayedAuthReply waits for the delay and then writes the WRONGPASS reply.
func (s *Session) sendDelayedAuthReply(ctx context.Context) {
	t := time.NewTimer(s.delayedAuth.wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	case <-s.info.CloseCtx.Done():
	}
	if !s.delayedAuth.quiet {
		s.out.Error(errWrongPass)
	}
	s.delayedAuth = delayedAuthReply{}
}

// password returns the password most recently read from client.password_file.
func (s *Server) password() Secret { return *s.secret.Load() }

// SetPassword applies a reloaded password. If it has changed, connections of "default" that had to
// authenticate are closed after their current batch. It returns their number.
func (s *Server) SetPassword(next Secret) (closed int) {
	if old := s.secret.Swap(&next); *old == next {
		return 0
	}
	for _, session := range s.sessions() {
		if session.auth && session.info.User() == "default" && session.info.Close() {
			closed++
		}
	}
	return closed
}

// SetACL applies a reloaded ACL file; the server must already have one. Connections of removed or
// changed users are closed after their current batch. It returns their number.
func (s *Server) SetACL(next *acl.List) (closed int) {
	old := s.acl.Swap(next)
	for _, session := range s.sessions() {
		name := session.info.User()
		if !old.Users[name].Equal(next.Users[name]) && session.info.Close() {
			closed++
		}
	}
	return closed
}

// ParseACL reads an ACL file.
func ParseACL(text string) (*acl.List, error) { return acl.Parse(allCommands(), text) }

// UserName implements acl.Host.
func (s *Session) UserName() string {
	if s.user == nil {
		return "default"
	}
	return s.user.Name
}

// Users implements acl.Host.
func (s *Session) Users() (*acl.List, bool) { return s.srv.acl.Load(), s.srv.password() != "" }
