package replicate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"repld/internal/base/connlimit"
)

// keepConnected dials p whenever there is no session with it.
func (m *Mesh) keepConnected(ctx context.Context, p *peerState) {
	failures := 0
	for ctx.Err() == nil {
		if s := p.currentSession(); s != nil { // it may have dialed us
			select {
			case <-s.done:
			case <-ctx.Done():
			}
			continue
		}
		began := time.Now()
		err := m.connect(ctx, p)
		if ctx.Err() != nil {
			return
		}
		// Retry immediately after a long-lived session, but back off after one that failed right
		// away (W4).
		if time.Since(began) > m.o.MaxBackoff && !errors.Is(err, errNoSession) {
			failures = 0
		}
		if !m.pause(ctx, m.backoff(failures, err)) {
			return
		}
		failures++
	}
}

// errNoSession means that no session was established.
var errNoSession = errors.New("not connected")

// connect dials once and, on success, runs the session until it ends.
func (m *Mesh) connect(ctx context.Context, p *peerState) error {
	addr, pathCtx, done := p.currentPath(ctx)
	s, err := m.dial(pathCtx, p, addr)
	defer done(err != nil)
	if err != nil {
		p.recordError(err)
		if pathCtx.Err() == nil && m.logFilter.allow(p.Name, strings.ReplaceAll(err.Error(), addr, "")) {
			m.log.Warn("cannot connect to peer", "peer", p.Name, "addr", addr, "err", err)
			if causedByPeer(err) {
				m.o.OnRefused(p.Name, addr, err)
			}
		}
		return errors.Join(errNoSession, err)
	}
	defer context.AfterFunc(pathCtx, func() {
		if ctx.Err() == nil {
			s.close(context.Cause(pathCtx))
		}
	})()
	return m.runSession(ctx, s)
}

func (m *Mesh) dial(ctx context.Context, p *peerState, addr string) (*session, error) {
	c, info, err := m.dialConn(ctx, addr, p.Name, "")
	if err != nil {
		return nil, err
	}
	return m.newSession(c, info, true)
}

// backoff returns the delay after the given number of consecutive failures. It is zero at first,
// and then doubles from MinBackoff to MaxBackoff, reduced by up to half as jitter. An explicit
// refusal always gets MaxBackoff.
func (m *Mesh) backoff(failures int, err error) time.Duration {
	if errors.Is(err, ErrRefused) {
		failures = max(failures, 62)
	}
	if failures == 0 {
		return 0
	}
	d := m.o.MaxBackoff
	if failures < 32 {
		d = min(d, m.o.MinBackoff<<(failures-1))
	}
	return d/2 + rand.N(d/2+1)
}

func (m *Mesh) pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// accept accepts inbound connections until ctx is done.
func (m *Mesh) accept(ctx context.Context, l net.Listener) {
	g := connlimit.New(connlimit.Options{Listener: connlimit.Peer, Max: m.o.MaxHandshakes, WaitWhenFull: true, OnEvict: func(out net.Conn, err error) {
		if m.logFilter.allowEvery("\x00flood", connlimit.RemoteHost(out), unknownHostLogInterval) {
			m.log.Warn("too many unauthenticated peer connections, closing the oldest", "limit", m.o.MaxHandshakes, "host", connlimit.RemoteHost(out))
			m.o.OnRefused("", remoteAddr(out), err)
		}
	}})
	for failures := 0; ; {
		c, err := l.Accept()
		if ctx.Err() != nil {
			if err == nil {
				_ = c.Close()
			}
			return
		}
		if err != nil { // for example, out of file descriptors: keep the sessions and retry
			failures++
			if m.logFilter.allow("\x00accept", err.Error()) {
				m.log.Error("cannot accept peers", "err", err)
			}
			if !m.pause(ctx, m.backoff(failures, nil)) {
				return
			}
			continue
		}
		failures = 0
		c = tuned(c)
		if g.Admit(ctx, c, nil) != nil {
			// A flood of connections must not become a flood of goroutines.
			_ = c.Close()
			return
		}
		m.running.Go(func() {
			s := m.handleInbound(ctx, g, c)
			g.Release(c)
			if s != nil {
				_ = m.runSession(ctx, s)
			}
		})
	}
}

// causedByPeer reports whether err was caused by the peer rather than by the network.
func causedByPeer(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Op == "remote error" || op.Op == "local error" // crypto/tls uses these for alerts
	}
	return !errors.Is(err, context.DeadlineExceeded)
}

// errorWithoutAddr returns the text of err without network addresses, because the remote port
// differs with each connection.
func errorWithoutAddr(err error) string {
	var op *net.OpError
	if errors.As(err, &op) && op.Err != nil {
		return op.Op + ": " + op.Err.Error()
	}
	return err.Error()
}

// errUnauthenticated means that the other end of a connection did not prove its identity.
var errUnauthenticated = errors.New("peer authentication failed")

// handleInbound turns a connection into a session, or closes it.
func (m *Mesh) handleInbound(ctx context.Context, g *connlimit.Limiter, c net.Conn) *session {
	info, s, err := m.acceptConn(ctx, g, c)
	if err == nil {
		return s // nil for a link, which has its own goroutine
	}
	_ = c.Close()
	about, every := info.Node, time.Duration(0)
	if p := m.peer(about); p != nil {
		if p.recordError(err); p.isClone(info.Run) {
			m.probePeerAddress(ctx, p)
		}
	} else {
		about, every = m.logFilter.unknownHostKey(connlimit.RemoteHost(c)), unknownHostLogInterval
	}
	if ctx.Err() != nil {
		return nil
	}
	timedOut := connlimit.IsTimeout(err)
	if timedOut {
		connlimit.Peer.CountRejection(err)
	}
	refused := errors.Is(err, ErrRefused) || errors.Is(err, errUnauthenticated)
	if (refused || timedOut) && m.logFilter.allowEvery(about, errorWithoutAddr(err), every) {
		m.log.Warn("inbound peer handshake failed", "peer", info.Node, "addr", remoteAddr(c), "err", err)
		if refused {
			m.o.OnRefused(info.Node, remoteAddr(c), err)
		}
	}
	return nil
}

func (m *Mesh) acceptConn(ctx context.Context, g *connlimit.Limiter, c net.Conn) (PeerInfo, *session, error) {
	raw := c // c is wrapped below
	defer context.AfterFunc(ctx, func() { _ = raw.SetDeadline(expiredDeadline()) })()
	if m.o.WrapServer != nil {
		wctx, cancel := context.WithTimeout(ctx, m.o.HandshakeTimeout)
		defer cancel()
		wrapped, err := m.o.WrapServer(wctx, c)
		if err != nil {
			return PeerInfo{}, nil, fmt.Errorf("%w: %w", errUnauthenticated, err)
		}
		if !g.MarkAuthenticated(c) {
			return PeerInfo{}, nil, connlimit.ErrFlood
		}
		c = wrapped
	}
	info, err := m.acceptorHandshake(c)
	if err != nil {
		return info, nil, err
	}
	c = m.withChecksums(c)
	if info.Link != "" {
		m.running.Go(func() { m.serveLink(ctx, info, c) })
		return info, nil, nil
	}
	s, err := m.newSession(c, info, false)
	return info, s, err
}
