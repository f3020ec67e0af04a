package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"repld/internal/base/admit"
)

// doors are the gates of a server. The service on this host has places of its own, whatever is at the TCP port.
type doors struct{ socket, tcp *admit.Gate }

// Percent of the descriptors for connections that are for clients of the unix socket alone.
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

// turnedOut says who was not let in, or had to leave without a login.
func (s *Server) turnedOut(c net.Conn, why error) {
	s.stats.Rejected.Add(1)
	s.opts.Notes.Say(admit.Host(c), "client connection rejected", slog.String("addr", c.RemoteAddr().String()), slog.Any("reason", why))
}

// refuse tells a client that there are too many. The socket's buffer is empty, so that the write does not wait.
func (s *Server) refuse(conn net.Conn, why error) {
	if errors.Is(why, admit.ErrFull) {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = conn.Write([]byte("-ERR max number of clients reached\r\n")) // best effort: the connection ends anyhow
	}
	_ = conn.Close()
}

// enter finds a place for a connection. One that does not have to log in is no stranger.
func (s *Server) enter(ctx context.Context, d *driver) error {
	door, session := s.doors.of(d.conn), d.session
	err := door.Enter(ctx, d.conn, func() {
		session.info.Close()
		go d.cut() // it may be held up by a client that does not take its replies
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
