package coresim

import (
	"math/rand/v2"
	"slices"

	"repld/failover"
)

// Remove is an operator command that removes a node from a running cluster. The active records the
// change and advances it step by step (failover.Members.Advance).
const Remove Kind = "remove"

// Return is an operator command that adds a removed node back with an empty disk.
const Return Kind = "return"

// addRemovals adds node removals, down to a single node, to one in five runs that have leases and a
// shared token.
func (c *Config) addRemovals() {
	r := rand.New(rand.NewPCG(c.Seed, 0x9a27))
	if !c.Leases || !c.Shared || c.TimeoutDivisor > 5 || r.IntN(5) > 0 {
		return
	}
	for range 1 + r.IntN(4) {
		c.Events = append(c.Events, Event{At: sc + Time(r.Int64N(int64(c.Length-sc))), Kind: Remove, Node: r.IntN(c.Nodes)})
	}
}

// DrawRemovals generates a configuration in which nodes are removed while others are killed,
// isolated and deposed.
func DrawRemovals(seed uint64) Config {
	c := DrawLeases(seed)
	r := rand.New(rand.NewPCG(seed, 0x9a28))
	c.Nodes, c.Length, c.Shrink, c.K = 2+r.IntN(3), 8*sc, r.IntN(2) == 0, r.IntN(3)
	c.K, c.Elections, c.Drift = min(c.K, c.Nodes-1), c.Nodes > 2 && r.IntN(3) > 0, 0
	c.TimeoutDivisor = 1 + r.IntN(5) // a survey must have time to wait for a removed node
	c.Events = drawEvents(r, c, []Kind{Crash, Crash, Isolate, Isolate, Cut, PartitionAndPromote, Pause, Resets, Promote, Switchover, CutStore, CrashWrite, Wipe}, 200+r.IntN(600))
	c.addRareFaults()
	c.addReconfigurations()
	for range 2 + r.IntN(8) {
		c.Events = append(c.Events, Event{At: sc/2 + Time(r.Int64N(int64(c.Length-sc))), Kind: []Kind{Remove, Return}[r.IntN(2)], Node: r.IntN(c.Nodes), For: Time(r.IntN(500)) * ms})
	}
	return c
}

// configured lists all data nodes, this one first, as its configuration does.
func (n *node) configured() []string {
	all := []string{n.name}
	for _, o := range n.s.nodes {
		if o != n {
			all = append(all, o.name)
		}
	}
	return all
}

// peers are the other nodes that were not removed.
func (p *proc) peers() (all []*node) {
	for _, o := range p.s.nodes {
		if o != p.n && !p.n.disk.members.IsOut(o.name) {
			all = append(all, o)
		}
	}
	return all
}

// remove models `replctl node remove`. It is refused if other nodes are unavailable or another
// removal is in progress.
func (s *Sim) remove(n *node) {
	for _, a := range s.openNodes() {
		p, m := a.proc, a.disk.members
		if a == n || a.paused > s.now || !p.ownsMembership() || m.Leaving.Node != "" || m.IsOut(n.name) {
			continue
		}
		rest := slices.DeleteFunc(slices.Clone(p.names()[1:]), func(o string) bool { return o == n.name })
		if slices.ContainsFunc(rest, func(o string) bool { return !p.streams(o) }) || m.Unspread(p.propagation()) != "" {
			continue
		}
		s.stats.Leaving++
		s.reducedK = s.reducedK || len(rest) < s.c.K
		a.disk.members = m.Leave(n.name, "a person")
		s.traceEvent(a, "removes "+n.name)
	}
}

// addBack models `replctl node add` and then starts the node.
func (s *Sim) addBack(n *node) {
	for _, a := range s.openNodes() {
		p, m := a.proc, a.disk.members
		if a == n || !n.removed || a.paused > s.now || !p.ownsMembership() || m.Leaving.Node+m.Joining.Node != "" || !m.IsOut(n.name) || m.Unspread(p.propagation()) != "" {
			continue
		}
		s.stats.Rejoined++
		a.disk.members = m.Join(n.name, "a person")
		s.traceEvent(a, "brings back "+n.name)
		n.wipe()
		n.removed, n.rejoinedWith = false, a.disk.members
		s.startEmpty(n, 100*ms)
		return
	}
}

// ownsMembership reports whether this node is the active and wrote its current membership record.
func (p *proc) ownsMembership() bool {
	m := p.n.disk.members
	return p.seq.open && p.voter != nil && m.Holder == p.n.name && m.Epoch == p.fence.Epoch()
}

// propagation returns how far the membership record has propagated, as package group does.
func (p *proc) propagation() failover.Propagation {
	m := p.n.disk.members
	return failover.Propagation{Sets: p.syncSets(), Filled: func(n string) bool { return n == p.n.name || p.streams(n) }, Apart: func(string) bool { return false }, Knows: func(node string) bool {
		b := p.voter.peerStates[node].beat
		return b.Members != nil && b.Epoch == m.Epoch && b.Members.Epoch == m.Epoch && b.Members.Holder == m.Holder && b.Members.Change >= m.Change
	}}
}

// advanceRemoval makes the active take the next step of a membership change, as package group does.
func (p *proc) advanceRemoval() {
	m := p.n.disk.members
	if !p.ownsMembership() {
		return
	}
	if m.Leaves(p.n.name) { // the leaving node has become active and must switch over
		for _, o := range p.peers() {
			if p.streams(o.name) {
				p.request(func(id uint64) failover.Event { return failover.SwitchoverRequested{ID: id, To: o.name} }, func(failover.Report) {})
				return
			}
		}
		return
	}
	spread := p.propagation()
	if p.s.mutant(EarlyRemoval) {
		spread.Knows = func(string) bool { return true }
	}
	next, _ := m.Advance(spread)
	if next == nil {
		return
	}
	p.barrier(func(ok bool) {
		if !ok || !p.ownsMembership() || p.n.disk.members != m {
			return
		}
		if p.s.propagatedMembers == nil || m.Newer(p.s.propagatedMembers) {
			p.s.propagatedMembers = m
		}
		p.n.disk.members = next
		p.voter.lease.Ask(next.Asked(p.n.name), p.n.clock())
		p.configureLease()
		p.s.traceEvent(p.n, "parting", next.Change)
		if len(next.Left) > len(m.Left) {
			p.s.stats.Left++
		}
	})
}

// barrier rewrites the token, so that a candidate that read it earlier can no longer acquire it.
func (p *proc) barrier(done func(bool)) {
	p.accessToken("load token", 0, nil, func(rec tokenRecord, err error) {
		if err != nil || rec.Epoch != p.fence.Epoch() || rec.Holder != p.n.name {
			done(false)
			return
		}
		next := rec
		next.Reason = "a node leaves"
		p.accessToken("barrier", rec.Rev, &next, func(_ tokenRecord, err error) { done(err == nil) })
	})
}

// refuses reports whether this node rejects a peer because the peer was removed. It also notifies
// the peer, once its name is not bound to another disk.
func (p *proc) refuses(from *proc) bool {
	if !p.n.disk.members.IsOut(from.n.name) {
		return false
	}
	if was := from.n.rejoinedWith; (was == nil || p.n.disk.members.Newer(was)) && !p.s.lost(p.n.id, from.n.id) {
		p.s.after(p.s.delay(), from, from.exitRemoved)
	}
	return true
}

// exitRemoved permanently stops a process that has learned of its node's removal.
func (p *proc) exitRemoved() {
	p.s.traceEvent(p.n, "removed")
	p.n.removed = true
	p.n.crash(2)
}
