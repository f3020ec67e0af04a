package group

import (
	"context"
	"fmt"
	"sync/atomic"

	"repld/internal/group/peers"
	"repld/internal/redis/server"
)

// gate says whether clients may write here, and tells those who have to know when that ends.
type gate struct {
	node     string
	audience *audience
	holding  *holding
	roster   *peers.Roster

	open   atomic.Bool
	opened atomic.Uint64 // epoch in which open was set last
	left   atomic.Uint64 // epoch in which this node was open, until its clients were sent to the next active; 0 = none
}

// shut notes that clients may not write here any more, and that those who are connected have to be sent on.
func (g *gate) shut() {
	g.holding.give()
	if g.open.Swap(false) {
		g.left.Store(g.opened.Load())
		g.audience.resigned()
	}
	g.roster.Bump()
}

// MoveClients closes the connections of clients once this node has left its role and another node accepts writes: many clients look for the active
// only then. Those that came after the role ended are closed as well. Writes in flight were answered as unknown when the role ended, before this (R13).
func (g *gate) MoveClients(ctx context.Context, clients *server.Server) error {
	for {
		news := g.roster.Changed()
		if left := g.left.Load(); left != 0 {
			m, ok := g.roster.Active()
			switch {
			case !ok:
			case m.Node == g.node:
				g.left.CompareAndSwap(left, 0) // it came back: nobody has to go
			case uint64(m.Epoch) > left && g.left.CompareAndSwap(left, 0):
				clients.DisconnectClients(fmt.Sprintf("node %s is active in epoch %d", m.Node, m.Epoch))
			}
		}
		select {
		case <-news:
		case <-ctx.Done():
			return nil
		}
	}
}
