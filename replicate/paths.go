package replicate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// A peer may be reached on several paths, each an address on another network. There is one session all the same, so frames keep their order. Which paths work is known to who sends heartbeats
// on all of them, and says so with Prefer; without that, each failed attempt to connect goes on to the next path.

// Paths are the addresses of a peer, the best one first.
func (p Peer) Paths() []string { return slices.Concat([]string{p.Addr}, p.More, p.Spare) }

// Links are where it takes links, one for each of its Paths.
func (p Peer) Links() []string {
	all := p.Paths()
	all[0] = cmp.Or(p.LinkAddr, p.Addr)
	return all
}

func (p *peerState) paths() []string { return p.at.Load().Paths() }

// Prefer moves the session with a peer to a path, if this node is the one that dials. Its streams end, as with any session that is replaced.
func (m *Mesh) Prefer(peer string, path int) {
	p := m.peer(peer)
	if p == nil || m.o.Node > peer {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if path >= len(p.paths()) {
		return // it has got other addresses meanwhile
	}
	if p.path != path && p.leave != nil {
		p.leave(fmt.Errorf("switching the session to address %s", p.paths()[path]))
	}
	p.path = path
}

// take returns the address to dial, and a context that ends when another path is preferred. done is told whether the path has failed.
func (p *peerState) take(ctx context.Context) (addr string, stay context.Context, done func(failed bool)) {
	stay, leave := context.WithCancelCause(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leave = leave
	return p.paths()[p.path], stay, func(failed bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if failed && stay.Err() == nil {
			p.path = (p.path + 1) % len(p.paths())
		}
		leave(nil)
	}
}
