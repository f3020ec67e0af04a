package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"repld/internal/base/admit"
)

// connLimiters holds a server's connection limiters. The unix socket has its own, so that TCP
// clients cannot lock out local services.
type doors struct{ socket, tcp *admit.Gate }

// socketReservedPercent is the share of connection file descriptors that is reserved for unix
// socket clients.
const socketKeeps = 20

func (s *Server) openDoors() {
	door := func(keep int) *admit.Gate {
		return admit.New(admit.Options{Max: s.opts.MaxClients, Login: s.opts.LoginTimeout, Files: s.opts.Files, Keep: keep, TurnedOut: s.turnedOut})
	}
	s.doors = doors{socket: door(socketKeeps), tcp: door(0)}
}

func (s *Server) setMaxClients(n int64) {
	s.maxClients.Store(n)
	s.doors.socket.SetMax(int(n))
	s.doors.tcp.SetMax(int(n))
}

func (d *doors) of(c net.Conn) *admit.Gate {
	if c.RemoteAddr().Network() == "unix" {
		return d.socket
	}
	return d.tcp
}

// onConnRejected counts and logs a connection that was refused, or closed before it authenticated.
func (s *Server) turnedOut(c net.Conn, why error) {
	s.stats.Rejected.Add(1)
	s.opts.Notes.Say(admit.Host(c), "client connection rejected", slog.String("addr", c.RemoteAddr().String()), slog.Any("reason", why))
}

// refuse closes a rejected connection, with an error reply if the limit was reached. The socket
// buffer is empty, so the write does not block.
func (s *Server) refuse(conn net.Conn, why error) {
	if errors.Is(why, admit.ErrFull) {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = conn.Write([]byte("-ERR max number of clients reached\r\n")) // best effort: the connection ends anyhow
	}
	_ = conn.Close()
}

// admitConn registers a connection with its limiter. If no login is required, the connection counts
// as authenticated immediately.
func (s *Server) enter(ctx context.Context, d *driver) error {
	door, session := s.doors.of(d.conn), d.session
	err := door.Enter(ctx, d.conn, func() {
		session.info.Close()
		go d.cut() // may block on a client that does not read its replies
	})
	if err != nil {
		return err
	}
	session.known = func() { door.Known(d.conn) }
	if session.authed {
		session.known()
	}
	return nil
}
