package sentinel

import (
	"crypto/sha256"
	"crypto/subtle"
	"log/slog"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/redis/server"
)

// initLimiter creates the connection limiter. If no password is required, a connection counts as
// unauthenticated until its first command, and may stay until its slot is needed.
func (s *Server) initLimiter() {
	o := connlimit.Options{
		Listener: connlimit.Sentinel, Max: s.opts.MaxClients,
		Files: s.opts.Files, Reserved: connlimit.Reservation{Kind: "sentinel", Percent: 2},
		OnEvict: s.opts.LogLimiter.OnEvict("sentinel client connection rejected"),
	}
	if s.opts.Password != "" {
		o.LoginTimeout = s.opts.LoginTimeout
	}
	s.limiter = connlimit.New(o)
}

// reject counts and logs that c has met a limit.
func (c *conn) reject(msg string, why error) {
	connlimit.Sentinel.Reject(c.s.opts.LogLimiter, msg, c.nc, why)
}

func (c *conn) rejectUnread() {
	c.reject("sentinel client disconnected: it is not reading its replies", connlimit.ErrUnread)
}

// password returns the current password.
func (s *Server) password() server.Secret { return *s.secret.Load() }

// SetPassword applies a reloaded password. Existing connections stay open, because they can only
// learn which node is the active.
func (s *Server) SetPassword(next server.Secret) { s.secret.Store(&next) }

// login reports whether the credentials are accepted. Without a password, all are, because some
// clients send their login for the servers to the Sentinels too. It gains them nothing: every
// connection is then authenticated from the start.
func (c *conn) login(user, password []byte) bool {
	secret := c.s.password()
	want, got := sha256.Sum256([]byte(secret)), sha256.Sum256(password)
	matches := subtle.ConstantTimeCompare(want[:], got[:]) == 1 && string(user) == "default"
	if secret != "" && !matches {
		return false
	}
	c.authed = true
	c.in.SetAuthenticated(true)
	return true
}

// failLogin logs a wrong password and replies with an error. The delay of the reply grows with
// repeated failures.
func (c *conn) failLogin() {
	host := connlimit.RemoteHost(c.nc)
	c.s.opts.LogLimiter.Log(host, "wrong password for the sentinel api", slog.String("from", host))
	if wait := c.s.authThrottle.RecordFailure(host); wait > 0 {
		t := time.NewTimer(wait)
		defer t.Stop()
		select {
		case <-t.C:
		case <-c.s.ctx.Done():
		}
	}
	c.replyError(errWrongPass)
}
