package group

import (
	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/replicate"
	"repld/wal"
)

// profiler describes this node to the [peers.RoleTracker] of each node.
type profiler struct {
	o           *Options
	self        *nodeRole
	incarnation string
	log         *wal.Log
	state       *store.State
	gate        *writeGate
	receiver    *replicate.Receiver
	follower    *follower
	fence       *failover.Fence
	survey      *surveyor
	leases      *leasePolicy
	hold        *applyHold
}

// profile returns the role and addresses that this node publishes to its peers.
func (p *profiler) profile() peers.Profile {
	st := p.fence.State()
	m := peers.Profile{
		Node:        p.o.Name,
		Incarnation: p.incarnation,
		Epoch:       st.Epoch(),
		Holder:      st.Holder(),
		Client:      p.o.AdvertisedAddr,
		Sentinel:    p.o.Announce,
		Mode:        string(p.o.Mode),
		Voter:       st.Voter,
		Reads:       p.self.answersStandbyReads(),
		Held:        p.hold.Info() != nil,
		Durable:     p.log.Durable().LSN,
		Applied:     p.state.Applied().LSN,
	}
	m.Open = p.self.Active() && wal.Epoch(p.gate.openedEpoch.Load()) == m.Epoch
	m.Lapsed = m.Open && !p.leases.healthy()
	if m.Open {
		m.FailoverBlocker = failoverProblems(p.survey.forecast.Load())
	}
	if r := p.receiver.Status(); !m.Open && r.Running && r.State == replicate.StateStream && p.follower.Target() == m.Holder {
		m.Linked = true
	}
	return m
}
