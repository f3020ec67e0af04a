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

// mustLogin reports whether nothing is executed before a login. On a listener that asks for none whoever connects is "default", who may do everything, unless the ACL file says who that is.
func (s *Session) mustLogin() bool {
	list := s.srv.acl.Load()
	return s.auth && (s.srv.password() != "" || list != nil) || list != nil && list.Users["default"] != nil
}

// login makes the session that of the user that a name and a password are of, false if they are of none.
func (s *Session) login(name, password []byte) bool {
	list, secret := s.srv.acl.Load(), s.srv.password()
	u, ok := s.authenticate(list, secret, name, password)
	if !ok {
		return false
	}
	s.setUser(u)
	s.setAuthed(true)
	if s.srv.acl.Load() != list || s.srv.password() != secret {
		s.closing = true // they were read again meanwhile, and this session was not seen: it has to come again
	}
	return true
}

// authenticate finds the user. Comparisons take the same time whoever is asked for: of hashes, so that the length is not told either.
//
// Without an entry of its own "default" may do everything: with the password, or, where nobody is asked for it, with any, as in Redis.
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

// late is the answer to a wrong password that waits, because its sender guesses.
type late struct {
	wait  time.Duration // 0: there is none
	quiet bool          // the client wants no reply
}

// failLogin answers a wrong password, and says so. Whoever guesses is answered ever later; what it sent behind that waits, too.
func (c *call) failLogin(user []byte) error {
	s := c.s
	host := s.host()
	name := "unknown" // it may be a password in the wrong place
	if list := s.srv.acl.Load(); string(user) == "default" || list != nil && list.Users[string(user)] != nil {
		name = string(user)
	}
	s.srv.opts.Notes.Say(host+" "+name, "wrong password", slog.String("user", name), slog.String("from", host))
	s.late.wait = s.srv.guesses.Wrong(host)
	if s.late.wait == 0 || c.InExec {
		s.late.wait = 0
		return c.Fail(errWrongPass)
	}
	s.late.quiet = s.next > 0 && s.batch[s.next-1].quiet
	s.endBatch()
	return commands.ErrReplied
}

// host is where the client is.
func (s *Session) host() string {
	host, _, err := net.SplitHostPort(s.info.Addr)
	if err != nil || s.info.Unix {
		return "unix socket"
	}
	return host
}

// answerLate waits and answers.
func (s *Session) answerLate(ctx context.Context) {
	t := time.NewTimer(s.late.wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	case <-s.info.Kicked.Done():
	}
	if !s.late.quiet {
		s.out.Error(errWrongPass)
	}
	s.late = late{}
}

// password is that of client.password_file as it was last read.
func (s *Server) password() Secret { return *s.secret.Load() }

// SetPassword puts a password that was read again in force. Connections of "default" that had to log in are closed after their running batch if it is another one; how many, is returned.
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

// SetACL puts an ACL file that was read again in force, on a server that has one. Connections of users who are gone or changed are closed after their running batch; how many, is returned.
func (s *Server) SetACL(next *acl.List) (closed int) {
	old := s.acl.Swap(next)
	for _, session := range s.sessions() {
		name := session.info.User()
		if !old.Users[name].Same(next.Users[name]) && session.info.Close() {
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
