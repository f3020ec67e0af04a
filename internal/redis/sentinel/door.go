package sentinel

import (
	"crypto/sha256"
	"crypto/subtle"
	"log/slog"
	"net"
	"time"

	"repld/internal/base/admit"
	"repld/internal/redis/server"
)

// openDoor makes the gate. Where no password is asked for, a stranger is who has not sent a command yet; it may stay as long as there is room.
func (s *Server) openDoor() {
	o := admit.Options{Max: s.opts.MaxClients, Files: s.opts.Files, Keep: 2, TurnedOut: func(c net.Conn, why error) {
		s.opts.Notes.Say(admit.Host(c), "sentinel client connection rejected", slog.String("addr", c.RemoteAddr().String()), slog.Any("reason", why))
	}}
	if s.opts.Password != "" {
		o.Login = s.opts.LoginTimeout
	}
	s.door = admit.New(o)
}

// password is the one that was read last.
func (s *Server) password() server.Secret { return *s.secret.Load() }

// SetPassword puts a password that was read again in force. Connections stay: nothing but who is the active can be learned by them.
func (s *Server) SetPassword(next server.Secret) { s.secret.Store(&next) }

func (c *conn) login(user, password []byte) bool {
	secret := c.s.password()
	want, got := sha256.Sum256([]byte(secret)), sha256.Sum256(password)
	ok := subtle.ConstantTimeCompare(want[:], got[:]) == 1 || secret == ""
	if !ok || string(user) != "default" {
		return false
	}
	c.authed = true
	c.in.SetAuthenticated(true)
	return true
}

// failLogin answers a wrong password, ever later to who guesses, and says so.
func (c *conn) failLogin() {
	host := admit.Host(c.nc)
	c.s.opts.Notes.Say(host, "wrong password for the sentinel api", slog.String("from", host))
	if wait := c.s.guesses.Wrong(host); wait > 0 {
		t := time.NewTimer(wait)
		defer t.Stop()
		select {
		case <-t.C:
		case <-c.s.ctx.Done():
		}
	}
	c.fail(errWrongPass)
}
