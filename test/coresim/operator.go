package coresim

import (
	"fmt"
	"slices"

	"repld/failover"
	"repld/replicate"
)

// clients is the state of the simulated clients, which write to any node that accepts writes.
type clients struct {
	finalAcked bool // the final write of the liveness phase was acked
}

func (s *Sim) startClients() {
	s.after(s.c.WriteInterval, nil, s.clientWrites)
}

func (s *Sim) clientWrites() {
	if s.faultsStopped {
		return
	}
	s.after(s.between(100*us, 2*s.c.WriteInterval), nil, s.clientWrites)
	n := s.nodes[s.rng.IntN(len(s.nodes))]
	for range 1 + s.rng.IntN(3) {
		s.write(n, func(error) {})
	}
	if s.c.Leases {
		s.read(s.nodes[s.rng.IntN(len(s.nodes))])
		s.readOnStandby(n)
	}
}

// write submits one record to n if n accepts writes.
func (s *Sim) write(n *node, done func(error)) {
	p := n.proc
	if p == nil || !p.seq.open || n.paused > s.now {
		return
	}
	s.records++
	record, epoch := s.records, p.fence.Epoch()
	s.stats.Written++
	p.seq.submit(p, pendingWrite{record: record, done: func(lsn lsn, err error) {
		switch err {
		case nil:
			s.stats.Acked++
			s.check.Acked(n.name, epoch, lsn, record)
			s.acked = max(s.acked, lsn)
		case errUnknown:
			s.stats.Unknown++
		}
		done(err)
	}})
}

// operator bootstraps the cluster and repairs it after the faults have stopped.
type operator struct {
	waiting           bool // a request is outstanding
	attempts          int
	bootstrapAttempts int
	unhealthySince    Time // since when the cluster has been unhealthy despite an active
	since             Time // since when there has not been exactly one active
}

// promote requests a promotion of n, and reports whether n was running to receive it.
func (s *Sim) promote(n *node, o failover.PromoteOptions, done func(failover.Report)) bool {
	p := n.proc
	if p == nil || n.paused > s.now {
		return false
	}
	if o.Reason == "" {
		o.Reason = "asked for"
	}
	if o.K != nil && *o.K < s.c.K {
		s.reducedK = true
	}
	p.promote(o, done)
	return true
}

// bootstrap makes the first node active.
func (s *Sim) bootstrap() {
	w := &s.operator
	w.bootstrapAttempts++
	s.promote(s.nodes[0], failover.PromoteOptions{Bootstrap: w.bootstrapAttempts > 3}, func(r failover.Report) {
		if r.Err != nil && s.check.End().LSN == 0 {
			s.after(100*ms, nil, s.bootstrap)
		}
	})
}

func (s *Sim) openNodes() []*node {
	var out []*node
	for _, n := range s.nodes {
		if n.proc != nil && n.proc.seq.open {
			out = append(out, n)
		}
	}
	return out
}

// operatorRepair acts as the operator after the faults have stopped. If there is no active, it
// tries to promote each node, the most advanced first. It allows data loss only if there was a
// cause for it.
func (s *Sim) operatorRepair() {
	if !s.faultsStopped || s.check.Err() != nil {
		return
	}
	s.after(200*ms, nil, s.operatorRepair)
	w := &s.operator
	open := s.openNodes()
	if len(open) == 1 {
		w.since = s.now
		s.forceNewEpoch(open[0])
		return
	}
	gracePeriod := sc
	if s.c.Elections {
		gracePeriod = 20 * sc // leave time for an election
	}
	if w.waiting || s.now-w.since < gracePeriod {
		return
	}
	if len(open) > 1 {
		w.since = s.now
		p := open[0].proc
		p.request(func(id uint64) failover.Event { return failover.DemoteRequested{ID: id, Reason: "two are active"} }, func(failover.Report) {})
		return
	}
	order := slices.Clone(s.nodes)
	slices.SortStableFunc(order, func(a, b *node) int {
		if a.disk.log.Durable().Ahead(b.disk.log.Durable()) {
			return -1
		}
		return 1
	})
	o := failover.PromoteOptions{Reason: "no node is active"}
	if w.attempts >= 3*len(order) && (s.lossPossible || s.hasNonVoter()) {
		if !s.lossPossible {
			s.stats.Stuck++
			s.lossPossible = true
		}
		o.AllowDataLoss, o.Bootstrap = true, true
	}
	if w.attempts >= 3*len(order) && s.check.End().LSN == 0 {
		o.Bootstrap = true // interrupted bootstrap: the token has an epoch, but no node has data
	}
	n := order[w.attempts%len(order)]
	w.attempts++
	w.waiting = s.promote(n, o, func(failover.Report) { w.waiting = false })
	if p := n.proc; p != nil && w.waiting {
		s.after(60*sc, nil, func() { w.waiting = false }) // the node may die before it answers
		stopWaitingIfDead(s, p, w)
	}
}

// hasNonVoter reports whether some node's log does not count in a promotion. This can happen
// without disk loss, if the node was interrupted while starting the first epoch or during a
// fast-forward by snapshot. Every promotion may then be refused unless data loss is allowed.
func (s *Sim) hasNonVoter() bool {
	for _, n := range s.nodes {
		if p := n.proc; p != nil && (!p.fence.Voter() || p.surveyAnswer().Blank) {
			return true
		}
	}
	return false
}

// forceNewEpoch promotes another node if a standby fails to rejoin although there is an active.
func (s *Sim) forceNewEpoch(active *node) {
	w := &s.operator
	switch {
	case s.unhealthy() == "":
		w.unhealthySince = s.now
	case s.now-w.unhealthySince > 30*sc && !w.waiting:
		w.unhealthySince = s.now
		s.stats.Nudged++
		for _, n := range s.nodes {
			if n != active && n.disk.log.Durable() == active.disk.log.Durable() && n.proc != nil {
				w.waiting = s.promote(n, failover.PromoteOptions{Reason: "a standby does not come back"}, func(failover.Report) { w.waiting = false })
				stopWaitingIfDead(s, n.proc, w)
				return
			}
		}
	}
}

// stopWaitingIfDead stops waiting for a process that died.
func stopWaitingIfDead(s *Sim, p *proc, w *operator) {
	s.after(200*ms, nil, func() {
		switch {
		case !w.waiting:
		case p.dead:
			w.waiting = false
		default:
			stopWaitingIfDead(s, p, w)
		}
	})
}

// unhealthy returns why the cluster is unhealthy, or "". A healthy cluster has one active, the
// configured sync set, and the same durable, committed and applied position on all nodes.
func (s *Sim) unhealthy() string {
	open := s.openNodes()
	if len(open) != 1 {
		return "not one node is open"
	}
	p := open[0].proc
	if p.machine.Role() != failover.RoleActive || p.commit.rule == nil {
		return p.n.name + " is not active"
	}
	set, pending := p.commit.rule.Rule()
	m := p.n.disk.members
	present := m.Present(p.n.configured())
	members := len(present) - 1
	if s.c.SyncMembers != nil {
		members = len(p.nextSync().Members)
	}
	if pending != nil || set.K != min(s.c.K, members) || len(set.Members) != members {
		return "the sync set is " + set.String()
	}
	if m.Leaving.Node != "" || m.Joining.Node != "" || len(m.Former) > 0 {
		return fmt.Sprintf("%s has not left yet, %s not come back, former voters are asked: %v", m.Leaving.Node, m.Joining.Node, m.Former)
	}
	end := p.log().End()
	for _, n := range s.nodes {
		if m.IsOut(n.name) {
			continue
		}
		switch q := n.proc; {
		case q == nil:
			return n.name + " is down"
		case q.log().Durable() != end || q.log().End() != end || q.commit.lsn != end.LSN || q.applied != end:
			return n.name + " is behind"
		case q == p:
		case q.machine.Role() != failover.RoleStandby || q.fence.Epoch() != p.fence.Epoch() || !q.fence.Voter():
			return n.name + " is not a standby that votes"
		case !p.streams(n.name):
			return n.name + " does not follow"
		}
	}
	return ""
}

// streams reports whether a standby is streaming from this node and its acks count.
func (p *proc) streams(name string) bool {
	for _, sv := range p.senders {
		if sv.peer.name == name && sv.counts && sv.progress.State() == replicate.StateStream {
			return true
		}
	}
	return false
}
