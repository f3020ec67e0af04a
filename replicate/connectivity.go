package replicate

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"
)

// linkReach is the link kind for connectivity checks. Such a link only performs the handshake.
const linkReach = "reach"

// DialResult is the result of connecting to one address of a peer.
type DialResult struct {
	Addr string
	Err  error // nil if the handshake succeeded, including certificate and name checks
}

// Refused reports whether the host refused the connection, meaning that nothing listens there.
func (r DialResult) Refused() bool { return errors.Is(r.Err, syscall.ECONNREFUSED) }

// Silent reports whether the dial timed out or the host was unreachable: it is down, or packets are
// being dropped.
func (r DialResult) Silent() bool {
	var t interface{ Timeout() bool }
	return errors.Is(r.Err, context.DeadlineExceeded) || errors.As(r.Err, &t) && t.Timeout() || errors.Is(r.Err, syscall.EHOSTUNREACH) || errors.Is(r.Err, syscall.ENETUNREACH)
}

// Reach tests the connection to each address of a peer, starting with its session address. Sessions
// are dialed in one direction only, so a block in the other direction would otherwise go unnoticed
// until the roles change. each is the timeout per attempt.
func (m *Mesh) Reach(ctx context.Context, peer string, each time.Duration) ([]DialResult, error) {
	p := m.peer(peer)
	if p == nil {
		return nil, fmt.Errorf("%w: %q", ErrUnknownPeer, peer)
	}
	at := p.config.Load()
	addrs := append([]string{at.Addr}, at.More...)
	if at.LinkAddr != "" {
		addrs = append(addrs, at.LinkAddr)
	}
	return m.ReachAt(ctx, peer, addrs, each), nil
}

// ReachAt is like Reach for the given addresses.
func (m *Mesh) ReachAt(ctx context.Context, peer string, addrs []string, each time.Duration) (all []DialResult) {
	for _, addr := range addrs {
		dctx, cancel := context.WithTimeout(ctx, each)
		c, _, err := m.dialConn(dctx, addr, peer, linkReach)
		if err == nil {
			_ = c.Close()
		}
		cancel()
		all = append(all, DialResult{Addr: addr, Err: err})
	}
	return all
}

// TCPStats holds the kernel's statistics for a session's connection. It is zero if none are
// available.
type TCPStats struct {
	RTT          time.Duration
	Sent, Resent uint32 // TCP segments sent, and retransmitted because they were lost
}

// Wire returns the TCP statistics of the session with peer, or zero if there is no session.
func (m *Mesh) Wire(peer string) TCPStats {
	if p := m.peer(peer); p != nil {
		if s := p.currentSession(); s != nil {
			return wireOf(s.conn)
		}
	}
	return TCPStats{}
}
