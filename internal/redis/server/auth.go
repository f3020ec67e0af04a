package server

import (
	"context"
	"log/slog"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
)

const errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."

// login switches the session to the named user. It returns false if the credentials are wrong.
func (s *Session) login(name, password []byte) bool {
	list, secret := s.srv.acl.Load(), s.srv.password()
	u, ok := s.identity.authenticate(list, secret, name, password)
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

// delayedAuthReply is a reply to a wrong password that is delayed to slow down guessing.
type delayedAuthReply struct {
	wait  time.Duration // 0 if no reply is pending
	quiet bool          // the client wants no reply
}

// failLogin logs a wrong password and replies with an error. The delay of the reply grows with
// repeated failures, and commands pipelined after it wait too.
func (c *call) failLogin(user []byte) error {
	s := c.s
	host := s.identity.host()
	name := "unknown" // an unknown user name may be a misplaced password
	if list := s.srv.acl.Load(); string(user) == "default" || list != nil && list.Users[string(user)] != nil {
		name = string(user)
	}
	s.srv.opts.LogLimiter.Log(host+" "+name, "wrong password", slog.String("user", name), slog.String("from", host))
	denial := acl.Denial{Reason: acl.ReasonAuth, Object: string(c.Args[0])}
	s.identity.logEvent(acl.Event{Denial: denial, Context: aclContext(c.InExec), User: name})
	s.identity.delayedReply.wait = s.srv.authThrottle.RecordFailure(host)
	if s.identity.delayedReply.wait == 0 || c.InExec {
		s.identity.delayedReply.wait = 0
		return c.Fail(errWrongPass)
	}
	s.identity.delayedReply.quiet = s.batch.next > 0 && s.batch.entries[s.batch.next-1].quiet
	s.batch.deferRest()
	return commands.ErrReplied
}

// sendDelayedAuthReply waits for the delay and then writes the WRONGPASS reply.
func (s *Session) sendDelayedAuthReply(ctx context.Context) {
	t := time.NewTimer(s.identity.delayedReply.wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	case <-s.info.CloseCtx.Done():
	}
	if !s.identity.delayedReply.quiet {
		s.out.Error(errWrongPass)
	}
	s.identity.delayedReply = delayedAuthReply{}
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
		if session.identity.required && session.info.User() == "default" && session.info.Close() {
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

func (s *Session) setUser(u *acl.User) {
	s.batch.deferRest() // the batch was built with the previous user's permissions
	// Other sessions read the user of a MONITOR connection.
	s.srv.monitors.mu.Lock()
	s.identity.user = u
	s.srv.monitors.mu.Unlock()
	s.info.SetUser(s.identity.name())
	if s.tracker.subscriber != nil {
		s.tracker.enable(s.tracker.mode, u) // restrict tracking to the keys that this user may read
	}
}

func (s *Session) setAuthed(ok bool) {
	s.identity.authed = ok
	s.input.buffer.SetAuthenticated(ok)
	if ok {
		s.identity.markAuthenticated()
	}
}
