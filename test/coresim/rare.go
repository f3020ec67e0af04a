package coresim

import (
	"maps"
	"math/rand/v2"

	"repld/failover"
)

// Rare faults that leave a node with a false view of time or of its peers.
const (
	Freeze Kind = "freeze" // the machine and its clocks stop for For, like a suspended VM
	// A firewall resets and refuses node's heartbeat connections, so it looks dead.
	Reject Kind = "reject"
)

// addRareFaults adds these faults to one in five runs with leases.
func (c *Config) addRareFaults() {
	r := rand.New(rand.NewPCG(c.Seed, 0x4a4e))
	if !c.Leases || r.IntN(5) > 0 {
		return
	}
	c.Confirmed = r.IntN(2) == 0
	for range 1 + r.IntN(3) {
		kind := Freeze
		if r.IntN(3) == 0 {
			kind = Reject
		}
		c.Events = append(c.Events, Event{At: sc + Time(r.Int64N(int64(c.Length-sc))), Kind: kind, Node: r.IntN(c.Nodes), For: Time(200+r.IntN(2000)) * ms})
	}
}

// freeze stops the machine and its clocks for d.
func (n *node) freeze(d Time) {
	if n.proc == nil || n.paused > n.s.now {
		return
	}
	n.s.stats.Frozen++
	n.s.leaseUnsafe = true
	n.paused, n.frozen = n.s.now+d, true
	n.missed += d
}

// thaw ends a pause early, and reduces the missed time accordingly.
func (n *node) thaw() {
	if n.frozen && n.paused > n.s.now {
		n.missed -= n.paused - n.s.now
	}
	n.paused, n.frozen = 0, false
}

// reject makes a live node look dead to its peers.
func (s *Sim) reject(n *node) {
	if n.proc == nil {
		return
	}
	s.stats.Rejected++
	// Given proof of death, the successor does not wait for the lease to expire.
	s.leaseUnsafe = true
	for _, o := range s.nodes {
		if p := o.proc; o != n && p != nil && p.voter != nil {
			s.after(s.delay(), p, func() {
				p.voter.step(failover.LinkLost{Node: n.name})
				if !p.dead {
					p.voter.step(failover.LinkRefused{Node: n.name})
				}
			})
		}
	}
}

// recordPosition keeps the highest position seen for a peer's incarnation.
func (v *voter) recordPosition(b failover.Beat) {
	was := v.seen[b.Node]
	if was.Incarnation != b.Inc || b.Position.Ahead(was.Position) {
		v.seen[b.Node] = failover.ObservedPosition{Incarnation: b.Inc, Position: b.Position}
	}
}

// saveSeen persists the observed peer positions.
func (v *voter) saveSeen() { v.p.n.disk.seen = maps.Clone(v.seen) }

// behindObserved reports whether another node has seen the answering disk at a higher position.
func behindObserved(a failover.Answer, all []failover.Answer) bool {
	for _, o := range all {
		if s, ok := o.Seen[a.Node]; ok && o.Node != a.Node && s.Incarnation == a.Incarnation && s.Position.Ahead(a.Position) && s.Position.Ahead(a.SetAside) {
			return true
		}
	}
	return false
}
