package coresim

import (
	"math/rand/v2"
	"time"

	"repld/failover"
	"repld/wal"
)

// Reconfigure restarts one node with a new configuration. Nodes never change their configurations
// at the same moment (R16).
const Reconfigure Kind = "retune" // changes the lease; Arg 1: manual failover, 2: automatic

// addReconfigurations adds configuration changes to one in five runs with elections.
func (c *Config) addReconfigurations() {
	r := rand.New(rand.NewPCG(c.Seed, 0x7e45))
	if !c.Elections || r.IntN(5) > 0 {
		return
	}
	for range 2 + r.IntN(8) {
		c.Events = append(c.Events, Event{At: sc + Time(r.Int64N(int64(c.Length-sc))), Kind: Reconfigure, Node: r.IntN(c.Nodes), For: Time(10+r.IntN(300)) * ms, Arg: r.IntN(3)})
	}
}

// reconfigure restarts the node with a new configuration.
func (n *node) reconfigure(e Event) {
	s := n.s
	s.stats.Reconfigured++
	n.crash(2)
	n.lease = leaseLength * Time(60+(e.For/ms)%41) / 100 // never less than three heartbeats
	if e.Arg > 0 {
		n.manual = e.Arg == 1
	}
	s.after(e.For, nil, n.start)
}

// maxPromise returns the longest lease that this node may have promised before it restarted.
func (n *node) maxPromise() failover.Mono {
	if n.s.mutant(ForgetLease) {
		return mono(n.lease)
	}
	return max(mono(n.lease), failover.Mono(n.disk.members.Lease))
}

// beginMembership writes the membership settings for a new epoch, as package group does.
func (p *proc) beginMembership(epoch wal.Epoch) {
	d, firm := p.n.disk, p.s.propagatedMembers
	if firm != nil && firm.Newer(d.members) && p.s.stats.Consented+p.s.stats.Excused == 0 && !p.s.restoredOldCopy {
		p.s.check.Fail("R16", "%s begins epoch %d with the terms %d/%d, and %d/%d were known to enough nodes", p.n.name, epoch, d.members.Epoch, d.members.Change, firm.Epoch, firm.Change)
	}
	d.members = d.members.Begin(epoch, p.n.name, p.n.configured(), p.s.c.Elections && !p.n.manual, time.Duration(mono(p.n.lease)))
	p.voter.lease.Ask(d.members.Asked(p.n.name), p.n.clock())
}

// markMembershipKnown stops consulting former voters once the membership settings have propagated,
// as package group does.
func (p *proc) markMembershipKnown() {
	m := p.n.disk.members
	if p.mayRead() && len(m.Former) > 0 && !m.Parts() && m.Unspread(p.propagation()) == "" && m.Holder == p.n.name && m.Epoch == p.fence.Epoch() {
		p.n.disk.members = m.Known()
		p.voter.lease.Ask(nil, p.n.clock())
	}
}
