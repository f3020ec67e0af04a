package replicate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

// session is one yamux session with a peer.
type session struct {
	mesh  *Mesh
	peer  PeerInfo
	mux   *yamux.Session
	conn  net.Conn // underlying connection, for TCP statistics
	since time.Time
	done  chan struct{} // closed once the session has ended and been unregistered

	cloneProbed atomic.Bool // a clone appeared, and the peer's address was probed

	rtt     atomic.Int64
	streams chan struct{} // one token for each inbound stream that is open
	pings   chan struct{} // one token for each ping in flight

	mu       sync.Mutex
	closeErr error // first reason for closing
}

func (m *Mesh) newSession(c net.Conn, peer PeerInfo, dialed bool) (*session, error) {
	cfg := yamux.DefaultConfig()
	cfg.AcceptBacklog = m.o.MaxStreams
	cfg.EnableKeepAlive = false // replaced by sessionConn and keepalive
	cfg.ConnectionWriteTimeout = m.o.WriteTimeout
	cfg.MaxStreamWindowSize = m.o.WindowBytes
	cfg.StreamOpenTimeout = m.o.WriteTimeout
	cfg.StreamCloseTimeout = m.o.WriteTimeout
	cfg.LogOutput, cfg.Logger = nil, muxLogger{m.log.With("peer", peer.Node)}
	live := newSessionConn(c, m.o.IdleTimeout, m.o.WriteTimeout)
	s := &session{
		mesh: m, peer: peer, conn: c, since: time.Now(), done: make(chan struct{}),
		streams: make(chan struct{}, m.o.MaxStreams), pings: make(chan struct{}, 16),
	}
	var err error
	if dialed {
		s.mux, err = yamux.Client(live, cfg)
	} else {
		s.mux, err = yamux.Server(live, cfg)
	}
	return s, err
}

// run accepts streams and sends pings until the session ends, and returns the cause. Stream
// handlers may still be running then; Mesh.Run waits for them.
func (s *session) run() error {
	s.mesh.running.Go(s.keepalive)
	var err error
	for {
		var st *yamux.Stream
		if st, err = s.mux.AcceptStream(); err != nil {
			break
		}
		select {
		case s.streams <- struct{}{}:
			s.mesh.running.Go(func() { s.serveStream(st) })
		default:
			s.mesh.log.Warn("too many streams, one was refused", "peer", s.peer.Node, "limit", cap(s.streams))
			_ = st.Close()
		}
	}
	s.close(err)
	return s.closeReason()
}

func (s *session) serveStream(c *yamux.Stream) {
	st := &Stream{Conn: c, session: s, release: func() { <-s.streams }}
	_ = c.SetReadDeadline(time.Now().Add(s.mesh.o.HandshakeTimeout))
	kind, group, err := readStreamPreface(c)
	if err != nil {
		_ = st.Close()
		return
	}
	_ = c.SetReadDeadline(time.Time{})
	st.kind, st.group = kind, group
	if err := s.mesh.o.MayOpen(s.peer, kind); err != nil {
		// MayOpen has already reported it.
		s.mesh.log.Debug("stream of a peer was refused", "peer", s.peer.Node, "kind", kind, "err", err)
		_ = st.Close()
		return
	}
	fn := s.mesh.streamHandler(kind)
	if fn == nil {
		s.mesh.log.Warn("stream of an unknown kind was refused", "peer", s.peer.Node, "kind", kind)
		_ = st.Close()
		return
	}
	fn(st)
}

func (s *session) openStream(ctx context.Context, kind, group string) (*Stream, error) {
	c, err := s.mux.OpenStream()
	if err != nil {
		if errors.Is(err, yamux.ErrSessionShutdown) {
			return nil, fmt.Errorf("%w: %s", ErrNotConnected, s.peer.Node)
		}
		if !errors.Is(err, yamux.ErrStreamsExhausted) && !errors.Is(err, yamux.ErrRemoteGoAway) {
			s.close(err) // a write failed
		}
		return nil, fmt.Errorf("open %s stream to %s: %w", kind, s.peer.Node, err)
	}
	st := &Stream{Conn: c, session: s, kind: kind, group: group}
	d, ok := ctx.Deadline()
	if limit := time.Now().Add(s.mesh.o.WriteTimeout); !ok || d.After(limit) {
		d = limit
	}
	_ = c.SetWriteDeadline(d)
	if err := writeStreamPreface(st, kind, group); err != nil {
		_ = st.Close()
		return nil, fmt.Errorf("open %s stream to %s: %w", kind, s.peer.Node, err)
	}
	_ = c.SetWriteDeadline(time.Time{})
	return st, nil
}

// keepalive sends pings without waiting for replies. The peer only needs to receive some traffic.
func (s *session) keepalive() {
	t := s.mesh.o.Bell.Ticker(s.mesh.o.PingInterval, min(2*s.mesh.o.PingInterval, s.mesh.o.IdleTimeout/2))
	defer t.Stop()
	for {
		select {
		case s.pings <- struct{}{}:
			s.mesh.running.Go(func() {
				if rtt, err := s.mux.Ping(); err == nil {
					s.rtt.Store(int64(rtt))
				}
				<-s.pings
			})
		default: // too many pings are in flight; the write timeout ends them
		}
		select {
		case <-t.C:
		case <-s.done:
			return
		}
	}
}

// alive reports whether the peer answers within the time given.
func (s *session) alive(within time.Duration) bool {
	answered := make(chan bool, 1)
	go func() {
		_, err := s.mux.Ping() // bounded by the write timeout, and by the session's end
		answered <- err == nil
	}()
	t := time.NewTimer(within)
	defer t.Stop()
	select {
	case ok := <-answered:
		return ok
	case <-t.C:
		return false
	case <-s.done:
		return false
	}
}

// close ends the session; the first reason is kept.
func (s *session) close(why error) {
	s.mu.Lock()
	if s.closeErr == nil {
		s.closeErr = why
	}
	s.mu.Unlock()
	_ = s.mux.Close()
}

func (s *session) closeReason() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closeErr
}
