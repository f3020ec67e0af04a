package coresim

import (
	"math/rand/v2"
	"time"

	"repld/failover"
	"repld/wal"
)

// Retune is a person who gives one node another configuration and starts it again: nodes never have the same one at the same moment (R16).
const Retune Kind = "retune" // Arg 1: failover by hand there from now on, 2: by the nodes again; and another lease each time

// mixed has one life in five with elections change the configuration of its nodes, one by one.
func (c *Config) mixed() {
	r := rand.New(rand.NewPCG(c.Seed, 0x7e45))
	if !c.Elections || r.IntN(5) > 0 {
		return
	}
	for range 2 + r.IntN(8) {
		c.Events = append(c.Events, Event{At: sc + Time(r.Int64N(int64(c.Length-sc))), Kind: Retune, Node: r.IntN(c.Nodes), For: Time(10+r.IntN(300)) * ms, Arg: r.IntN(3)})
	}
}

// retune changes the configuration of a node, which is in force from its next start on.
func (n *node) retune(e Event) {
	s := n.s
	s.stats.Retuned++
	n.crash(2)
	n.lease = leaseLength * Time(60+(e.For/ms)%41) / 100 // never less than three heartbeats
	if e.Arg > 0 {
		n.manual = e.Arg == 1
	}
	s.after(e.For, nil, n.start)
}

// promised is for how long this node may have promised its support before it started (voter's newVoter).
func (n *node) promised() failover.Mono {
	if n.s.mutant(ForgetLease) {
		return mono(n.lease)
	}
	return max(mono(n.lease), failover.Mono(n.disk.members.Lease))
}

// beginTerms is terms.begin of package group.
func (p *proc) beginTerms(epoch wal.Epoch) {
	d, firm := p.n.disk, p.s.firm
	if firm != nil && firm.Newer(d.members) && p.s.stats.Consented+p.s.stats.Excused == 0 && !p.s.copies {
		p.s.check.Fail("R16", "%s begins epoch %d with the terms %d/%d, and %d/%d were known to enough nodes", p.n.name, epoch, d.members.Epoch, d.members.Change, firm.Epoch, firm.Change)
	}
	d.members = d.members.Begin(epoch, p.n.name, p.n.configured(), p.s.c.Elections && !p.n.manual, time.Duration(mono(p.n.lease)))
	p.voter.lease.Ask(d.members.Asked(p.n.name), p.n.clock())
}

// termsKnown is terms.known of package group.
func (p *proc) termsKnown() {
	m := p.n.disk.members
	if p.mayRead() && len(m.Former) > 0 && !m.Parts() && m.Unspread(p.spread()) == "" && m.Holder == p.n.name && m.Epoch == p.fence.Epoch() {
		p.n.disk.members = m.Known()
		p.voter.lease.Ask(nil, p.n.clock())
	}
}
