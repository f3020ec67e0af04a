package coresim

import (
	"maps"
	"math/rand/v2"

	"repld/failover"
)

// Faults that few machines ever meet, and after which a node believes what is not so.
const (
	Freeze Kind = "freeze" // the machine stands still for For, and all its clocks with it, as a guest that its hypervisor stops
	Reject Kind = "reject" // a firewall resets the heartbeat links of node and refuses new ones, though it lives: that looks like a death
)

// rare adds some of them to one life in five.
func (c *Config) rare() {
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

// freeze has the machine miss some time.
func (n *node) freeze(d Time) {
	if n.proc == nil || n.paused > n.s.now {
		return
	}
	n.s.stats.Frozen++
	n.s.deceived = n.s.deceived || !n.s.c.Confirmed
	n.paused, n.frozen = n.s.now+d, true
	n.missed += d
}

// thaw ends a standstill early: less time was missed.
func (n *node) thaw() {
	if n.frozen && n.paused > n.s.now {
		n.missed -= n.paused - n.s.now
	}
	n.paused, n.frozen = 0, false
}

// reject has the others take a living node for dead.
func (s *Sim) reject(n *node) {
	if n.proc == nil {
		return
	}
	s.stats.Rejected++
	s.deceived = true // whoever follows opens at once, while the node has its lease: with a proof of death nobody waits for that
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

// saw is sightings.heard: of one incarnation the most advanced position stays.
func (v *voter) saw(b failover.Beat) {
	was := v.seen[b.Node]
	if was.Incarnation != b.Inc || b.Position.Ahead(was.Position) {
		v.seen[b.Node] = failover.Sighting{Incarnation: b.Inc, Position: b.Position}
	}
}

// saveSeen is sightings.save.
func (v *voter) saveSeen() { v.p.n.disk.seen = maps.Clone(v.seen) }

// outseen reports whether an answer is of a disk that others remember to have held more.
func outseen(a failover.Answer, all []failover.Answer) bool {
	for _, o := range all {
		if s, ok := o.Seen[a.Node]; ok && o.Node != a.Node && s.Incarnation == a.Incarnation && s.Position.Ahead(a.Position) && s.Position.Ahead(a.SetAside) {
			return true
		}
	}
	return false
}

// confirmed is readLease.confirm: done is called once a majority has acked a heartbeat that was sent after now, false if that takes too long.
func (p *proc) confirmed(done func(bool)) {
	if !p.s.c.Confirmed {
		done(p.mayRead())
		return
	}
	began := p.n.clock()
	p.voter.beat()
	p.poll(new(job), 3*leaseLength, func() bool { return p.mayRead() && p.voter.lease.Confirmed() > began }, done)
}
