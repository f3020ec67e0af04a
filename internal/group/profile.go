package group

import (
	"context"
	"fmt"
	"strings"

	"repld/internal/group/peers"
	"repld/internal/redis/server"
	"repld/replicate"
	"repld/wal"
)

// profile is what this node tells the others of itself.
func (g *Group) profile() peers.Profile {
	st := g.Fence.State()
	m := peers.Profile{
		Node: g.o.Name, Incarnation: g.node.Identity.Incarnation, Epoch: st.Epoch(), Holder: st.Holder(), Client: g.o.Reach, Sentinel: g.o.Announce,
		Mode: string(g.o.Mode), Voter: st.Voter, Reads: g.o.StandbyReads, Durable: g.Log.Durable().LSN, Applied: g.State.Applied().LSN,
	}
	m.Open = g.Active() && wal.Epoch(g.opened.Load()) == m.Epoch
	m.Lapsed = m.Open && !g.Lease.Live()
	if o := g.obstacles.outlook.Load(); m.Open && o.Stuck() {
		m.Stuck = strings.Join(o.Why, "; ")
	}
	if r := g.Receiver.Status(); !m.Open && r.Running && r.State == replicate.StateStream && g.Follower.Target() == m.Holder {
		m.Linked = true
	}
	return m
}

// closeGate notes that clients may not write here any more, and that those who are connected have to be sent on.
func (g *Group) closeGate() {
	g.giveResource()
	if g.open.Swap(false) {
		g.left.Store(g.opened.Load())
		g.audience.resigned()
	}
	g.Roster.Bump()
}

// MoveClients closes the connections of clients once this node has left its role and another node accepts writes: many clients look for the active
// only then. Those that came after the role ended are closed as well. Writes in flight were answered as unknown when the role ended, before this (R13).
func (g *Group) MoveClients(ctx context.Context, clients *server.Server) error {
	for {
		news := g.Roster.Changed()
		if left := g.left.Load(); left != 0 {
			m, ok := g.Roster.Active()
			switch {
			case !ok:
			case m.Node == g.o.Name:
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
