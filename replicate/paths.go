package replicate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// A peer may have several paths, each an address on a different network. There is still only one
// session, so frames stay in order. The component that sends heartbeats on all paths knows which
// ones work, and selects one with Prefer. Otherwise each failed dial moves on to the next path.

// Paths returns the peer's addresses in order of preference.
func (p Peer) Paths() []string { return slices.Concat([]string{p.Addr}, p.More, p.Spare) }

// Links returns the addresses at which the peer accepts links, one for each of its Paths.
func (p Peer) Links() []string {
	all := p.Paths()
	all[0] = cmp.Or(p.LinkAddr, p.Addr)
	return all
}

func (p *peerState) paths() []string { return p.config.Load().Paths() }

// Prefer moves the session with a peer to a path, if this node is the one that dials. Its streams
// end, as with any session that is replaced.
func (m *Mesh) Prefer(peer string, path int) {
	p := m.peer(peer)
	if p == nil || m.o.Node > peer {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if path >= len(p.paths()) {
		return // the peer's addresses have changed in the meantime
	}
	if p.path != path && p.cancelPath != nil {
		p.cancelPath(fmt.Errorf("switching the session to address %s", p.paths()[path]))
	}
	p.path = path
}

// currentPath returns the address to dial, and a context that is canceled when Prefer selects
// another path. The caller must report to done whether the path failed.
func (p *peerState) currentPath(ctx context.Context) (addr string, pathCtx context.Context, done func(failed bool)) {
	pathCtx, leave := context.WithCancelCause(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancelPath = leave
	return p.paths()[p.path], pathCtx, func(failed bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if failed && pathCtx.Err() == nil {
			p.path = (p.path + 1) % len(p.paths())
		}
		leave(nil)
	}
}
