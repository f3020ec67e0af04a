package replicate

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"
)

// linkReach is the kind of links that only show that they come about.
const linkReach = "reach"

// Reached is how one address of a peer could be connected to.
type Reached struct {
	Addr string
	Err  error // nil: the whole way, with certificates and names
}

// Refused reports whether the peer's host says that nobody listens there.
func (r Reached) Refused() bool { return errors.Is(r.Err, syscall.ECONNREFUSED) }

// Silent reports whether nothing came back at all: the host is off, or something on the way drops what is sent.
func (r Reached) Silent() bool {
	var t interface{ Timeout() bool }
	return errors.Is(r.Err, context.DeadlineExceeded) || errors.As(r.Err, &t) && t.Timeout() || errors.Is(r.Err, syscall.EHOSTUNREACH) || errors.Is(r.Err, syscall.ENETUNREACH)
}

// Reach connects to each address of a peer, that of sessions first, and closes again. Sessions come about in one direction only, so that a way that is blocked in the other is noticed by nobody before
// the roles change. Each attempt may take so long.
func (m *Mesh) Reach(ctx context.Context, peer string, each time.Duration) ([]Reached, error) {
	p := m.peer(peer)
	if p == nil {
		return nil, fmt.Errorf("%w: %q", ErrUnknownPeer, peer)
	}
	at := p.at.Load()
	addrs := append([]string{at.Addr}, at.More...)
	if at.LinkAddr != "" {
		addrs = append(addrs, at.LinkAddr)
	}
	return m.ReachAt(ctx, peer, addrs, each), nil
}

// ReachAt is Reach at other addresses.
func (m *Mesh) ReachAt(ctx context.Context, peer string, addrs []string, each time.Duration) (all []Reached) {
	for _, addr := range addrs {
		dctx, cancel := context.WithTimeout(ctx, each)
		c, _, err := m.dialConn(dctx, addr, peer, linkReach)
		if err == nil {
			_ = c.Close()
		}
		cancel()
		all = append(all, Reached{Addr: addr, Err: err})
	}
	return all
}

// Wire is what the kernel has measured on the connection of a session. The zero value: nothing.
type Wire struct {
	RTT          time.Duration
	Sent, Resent uint32 // segments; those that were sent again were lost, or late
}

// Wire tells how the way to a peer is, as long as there is a session.
func (m *Mesh) Wire(peer string) Wire {
	if p := m.peer(peer); p != nil {
		if s := p.current(); s != nil {
			return wireOf(s.conn)
		}
	}
	return Wire{}
}
