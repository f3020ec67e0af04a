package server

import (
	"errors"
	"log/slog"
	"net"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/redis/ending"
)

// connLimiters holds a server's connection limiters. The unix socket has its own, so that TCP
// clients cannot lock out local services.
type connLimiters struct{ socket, tcp *connlimit.Limiter }

// socketReservedPercent is the share of connection file descriptors that is reserved for unix
// socket clients.
const socketReservedPercent = 20

func (s *Server) initLimiters() {
	tcp := connlimit.Options{
		Max: s.opts.MaxClients, LoginTimeout: s.opts.LoginTimeout, OnEvict: s.onConnRejected,
		Files: s.opts.Files, Reserved: connlimit.Reservation{Kind: "client"},
	}
	socket := tcp
	socket.Reserved.Percent = socketReservedPercent
	tcp.CheckMemory = s.checkMemoryForClient
	if s.agent != nil { // a node keeps its socket open for the operator
		socket.CheckMemory = tcp.CheckMemory
	}
	s.limiters = connLimiters{socket: connlimit.New(socket), tcp: connlimit.New(tcp)}
}

func (s *Server) checkMemoryForClient() error {
	if s.spareClients() == 0 {
		return s.noMemoryForClient()
	}
	return nil
}

// spareClients returns how many more TCP clients the memory budget admits.
func (s *Server) spareClients() int64 {
	if s.opts.TLS {
		return s.opts.Memory.SpareConnections(connectionBytes + tlsBytes)
	}
	return s.opts.Memory.SpareConnections(connectionBytes)
}

// ClientLimit returns the number of clients at which TCP clients are refused, and whether the
// memory budget sets it. The clients of the process's other groups lower that limit.
func (s *Server) ClientLimit() (n int64, byMemory bool) {
	n = s.maxClients.Load()
	if s.opts.Files != nil {
		n = min(n, int64(s.opts.Files.Total()))
	}
	s.mu.Lock()
	clients := int64(len(s.mu.sessions))
	s.mu.Unlock()
	fit := clients + s.spareClients()
	return min(n, fit), fit < n
}

func (s *Server) setMaxClients(n int64) {
	s.maxClients.Store(n)
	s.limiters.socket.SetMax(int(n))
	s.limiters.tcp.SetMax(int(n))
}

func (d *connLimiters) forConn(c net.Conn) *connlimit.Limiter {
	if c.RemoteAddr().Network() == "unix" {
		return d.socket
	}
	return d.tcp
}

// onConnRejected counts and logs a connection that was refused, or closed before it authenticated.
func (s *Server) onConnRejected(c net.Conn, why error) {
	s.stats.Rejected.Add(1)
	if errors.Is(why, errNoMemoryForClient) {
		s.opts.Memory.CountRefusal()
	}
	s.opts.LogLimiter.Log(connlimit.RemoteHost(c), "client connection rejected", slog.String("addr", c.RemoteAddr().String()), slog.Any("reason", why))
}

// refuseConn closes a rejected connection, with an error reply if the limit was reached. The socket
// buffer is empty, so the write does not block.
func (s *Server) refuseConn(conn net.Conn, why error) {
	if errors.Is(why, connlimit.ErrFull) {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		// Best effort: the connection ends anyhow.
		_, _ = conn.Write([]byte("-ERR max number of clients reached\r\n"))
	}
	_ = conn.Close()
}

// admitConn registers a connection with its limiter. If no login is required, the connection counts
// as authenticated immediately.
func (s *Server) admitConn(nc net.Conn, session *Session, cut func()) error {
	limiter := s.limiters.forConn(nc)
	err := limiter.Admit(s.ctx, nc, func() {
		session.end.Record(ending.OverLimit)
		go cut() // may block on a client that does not read its replies
	})
	if err != nil {
		return err
	}
	session.identity.markAuthenticated = func() { limiter.MarkAuthenticated(nc) }
	if session.identity.authed {
		session.identity.markAuthenticated()
	}
	return nil
}

// logLimit logs that the client has met a limit, once a minute for each host.
func (id *identity) logLimit(msg string, detail slog.Attr) {
	host := id.host()
	id.srv.opts.LogLimiter.Log(host, msg, slog.String("from", host), slog.Any("client", id.client.ID), detail)
}
