package group

import (
	"repld/internal/group/peers"
	"repld/replicate"
	"repld/wal"
)

// rosterProfile returns the role and addresses that this node publishes to its peers.
func (g *Group) rosterProfile() peers.Profile {
	st := g.Fence.State()
	m := peers.Profile{
		Node: g.o.Name, Incarnation: g.node.Identity.Incarnation, Epoch: st.Epoch(), Holder: st.Holder(), Client: g.o.AdvertisedAddr, Sentinel: g.o.Announce,
		Mode: string(g.o.Mode), Voter: st.Voter, Reads: g.o.StandbyReads, Durable: g.Log.Durable().LSN, Applied: g.State.Applied().LSN,
	}
	m.Held = g.Hold.Info() != nil
	m.Open = g.Active() && wal.Epoch(g.Gate.openedEpoch.Load()) == m.Epoch
	m.Lapsed = m.Open && !g.leases.healthy()
	if m.Open {
		m.FailoverBlocker = failoverProblems(g.forecast.Load())
	}
	if r := g.Receiver.Status(); !m.Open && r.Running && r.State == replicate.StateStream && g.Follower.Target() == m.Holder {
		m.Linked = true
	}
	return m
}
