package coresim

import (
	"math/rand/v2"
	"slices"

	"repld/failover"
	leaserule "repld/internal/group/standbylease/rule"
	"repld/replicate"
	"repld/wal"
)

// This file models package standbylease around the production rule, and checks R32.

// modelKeys is the number of keys. A record changes one of them, or now and then all.
const modelKeys = 16

func changesAll(record uint64) bool { return record%97 == 0 }

// DrawStandbyLeases generates a configuration in which standbys answer reads. Mostly every commit
// needs all of them, and every node has the setting.
func DrawStandbyLeases(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0x57a))
	c := Config{Seed: seed, Nodes: 2 + r.IntN(3), Lagged: -1, Leases: true, Drift: 300}
	c.K = c.Nodes - 1
	if r.IntN(6) == 0 {
		c.K = 1
	}
	c.Shared = r.IntN(4) > 0
	c.Shrink = c.Shared && r.IntN(4) > 0
	c.Elections = c.Shared && c.Nodes > 2 && r.IntN(2) == 0
	c.Slow = r.IntN(4) == 0
	c.WriteInterval = Time(2+r.IntN(10)) * ms
	c.TimeoutDivisor = 2
	c.Length = 8 * sc
	for i := range c.Nodes {
		if r.IntN(10) > 0 {
			c.StandbyLeases = append(c.StandbyLeases, name(i))
		}
	}
	kinds := []Kind{Crash, Pause, Cut, Isolate, Promote, PartitionAndPromote, Switchover, Resets}
	if r.IntN(3) == 0 {
		kinds = weights(r, c)
	}
	c.Events = drawEvents(r, c, kinds, 200+r.IntN(1500))
	for range 2 {
		c.addBurst(r)
	}
	c.addReconfigurations()
	c.addRemovals()
	return c
}

// addBurst adds a restart, a partition and a promotion with a smaller k, all within one lease.
func (c *Config) addBurst(r *rand.Rand) {
	at := 1500*ms + Time(r.IntN(6000))*ms
	add := func(e Event) {
		at += Time(r.IntN(60)) * ms
		e.At = at
		e.Node = r.IntN(c.Nodes)
		c.Events = append(c.Events, e)
	}
	add(Event{Kind: Isolate, For: sc})
	if r.IntN(2) == 0 {
		add(Event{Kind: Crash, For: 20 * ms})
	}
	kind := Promote
	// With private token stores, two bursts could force both sides of a partition. The side with
	// the higher epoch may meet R5, and then records no consent. Real nodes keep both logs and
	// raise history-conflict (R23; TestBothSidesForcedKeepWrites in package node). The model lacks
	// that refusal, and the checker knows only one history, so it would report R1 or R9.
	if r.IntN(4) == 0 && c.Shared {
		kind = Force
	}
	add(Event{Kind: kind, Arg: 1 + r.IntN(2)})
}

// standbyLeases is the state of a process.
type standbyLeases struct {
	ledger      *leaserule.Ledger
	started     failover.Mono
	surrendered []string
	stream      *leaserule.Stream // the last one, which may have ended
	source      *node             // nil once it has
	asking      bool
	last        modelGrant
}

// modelGrant is a grant, with what only the checker knows.
type modelGrant struct {
	leaserule.Grant
	at          Time
	activeUntil failover.Mono
}

// forcedEpoch is an epoch that was started without the quorum of R5.
type forcedEpoch struct {
	epoch  wal.Epoch
	waited Time // its candidate waited for the leases that were granted before this time
}

func (p *proc) usesStandbyLeases() bool { return slices.Contains(p.s.c.StandbyLeases, p.n.name) }

func (p *proc) startStandbyLeases() {
	p.leases.ledger = leaserule.NewLedger(p.n.name, mono(p.n.lease))
	p.leases.started = p.n.clock()
	if !p.usesStandbyLeases() {
		return
	}
	if !p.s.mutant(ForgetGrants) {
		p.leases.ledger.Assume([]string{leaserule.AnyStandby}, p.n.maxPromise(), p.n.clock())
	}
	p.every(beatEvery, p.renewStandbyLease)
}

// setState changes the state of the stream, with which a lease begins and ends.
func (f *receiver) setState(state replicate.ProgressState) {
	f.state = state
	l := &f.p.leases
	if l.source != nil {
		l.stream.End()
		l.source = nil
	}
	if state == replicate.StateStream && f.purpose == replicate.Follow && f.p.usesStandbyLeases() {
		l.stream = leaserule.NewStream(f.epoch, modelKeys)
		l.source = f.p.s.byName(f.source)
		f.p.renewStandbyLease()
	}
}

func (p *proc) noteChanges(f *frame) {
	if p.leases.source == nil {
		return
	}
	for i, record := range f.records {
		if lsn := f.first + wal.LSN(i); changesAll(record) {
			p.leases.stream.ChangesAll(lsn)
		} else {
			p.leases.stream.Changes(record, lsn)
		}
	}
}

func (p *proc) renewStandbyLease() {
	l := &p.leases
	sent := p.n.clock()
	young := !leaserule.MayAsk(sent-l.started, p.n.maxPromise())
	if l.source == nil || l.asking || young || !p.fence.Voter() {
		return
	}
	l.asking = true
	stream := l.stream
	ask := func(q *proc, r reply) { r(q.grantStandbyLease(p.n.name, stream.Epoch()), nil) }
	p.call(l.source.id, "standby lease", p.n.lease, ask, func(answer any, err error) {
		l.asking = false
		if err != nil {
			return
		}
		if p.s.mutant(LeaseFromArrival) {
			sent = p.n.clock()
		}
		g := answer.(modelGrant)
		stream.Accept(g.Grant, sent)
		if g.Refusal == "" {
			l.last = g
		}
	})
}

func (p *proc) grantStandbyLease(standby string, epoch wal.Epoch) (g modelGrant) {
	var a leaserule.Active
	if p.seq.open && p.usesStandbyLeases() {
		a = leaserule.Active{Epoch: p.serving, Sets: p.syncSets()}
	}
	if p.mayRead() {
		_, a.LeaseUntil = p.voter.lease.Span()
	}
	g = modelGrant{at: p.s.now, activeUntil: a.LeaseUntil}
	g.Applied, g.End = p.applied.LSN, p.log().End().LSN
	g.For, g.Refusal = p.leases.ledger.Grant(standby, epoch, a, p.n.clock())
	if g.Refusal == "" && len(a.Sets) > 1 {
		p.s.check.Fail("R32", "%s extends a lease for which its change of the sync set waits", p.n.name)
	}
	return g
}

// awaitStandbyLeases calls done once the leases that are not surrendered have ended.
func (p *proc) awaitStandbyLeases(j *job, surrendered []string, skip Mutant, done func()) {
	ended := func() bool {
		return p.s.mutant(skip) || p.leases.ledger.Remaining(surrendered, p.n.clock()) == 0
	}
	p.poll(j, 0, ended, func(bool) { done() })
}

// startEpoch waits for the standby leases of older epochs, and then starts the new one.
func (p *proc) startEpoch(j *job, a failover.StartEpoch, done func(failover.Event)) {
	if a.Start.LostFrom != 0 {
		forced := forcedEpoch{epoch: a.Start.Epoch}
		if p.usesStandbyLeases() {
			forced.waited = p.s.now
			if !p.s.mutant(ForceIgnoresLeases) {
				p.leases.ledger.Assume(p.names(), p.n.maxPromise(), p.n.clock())
			}
		}
		p.s.forced = append(p.s.forced, forced)
	}
	p.awaitStandbyLeases(j, p.leases.surrendered, PromotionIgnoresLeases, func() {
		p.writeEpochStart(j, a, done)
	})
}

func (p *proc) beginLocalRead() (leaserule.Read, bool) {
	if p == nil || p.leases.source == nil {
		return leaserule.Read{}, false
	}
	return p.leases.stream.Begin(p.fence.Epoch(), p.applied.LSN, p.n.clock())
}

func (s *Sim) checksStandbyLeases() bool {
	return s.c.StandbyLeases != nil && !s.restoredOldCopy && !s.leaseUnsafe && s.stats.Excused == 0
}

// checkLeaseHolders checks that each standby with a lease has the records that p commits.
func (p *proc) checkLeaseHolders(lsn wal.LSN) {
	s := p.s
	if !s.checksStandbyLeases() {
		return
	}
	for _, f := range p.log().Frames(min(wal.LSN(len(s.history)), lsn), lsn) {
		s.history = append(s.history, f.Records...)
	}
	for _, n := range s.nodes {
		read, valid := n.proc.beginLocalRead()
		if !valid {
			continue
		}
		l := &n.proc.leases
		switch epoch := p.epochOfRule(); {
		case epoch < l.stream.Epoch(), s.outlivedByForce(l):
		case epoch > l.stream.Epoch(), read.Settled() && n.disk.log.End().LSN < lsn:
			s.check.Fail("R32", "%s commits LSN %d in epoch %d without %s, which has a lease of epoch %d",
				p.n.name, lsn, epoch, n.name, l.stream.Epoch())
		}
	}
}

// outlivedByForce reports whether a lease is from an active that kept its own lease despite a
// forced promotion. Its reads are then as stale as those of that active.
func (s *Sim) outlivedByForce(l *standbyLeases) bool {
	missed := func(f forcedEpoch) bool { return f.epoch > l.stream.Epoch() && l.last.at >= f.waited }
	return l.source.clock() < l.last.activeUntil && slices.ContainsFunc(s.forced, missed)
}

// lastChange returns the last committed record up to lsn that changed key.
func (s *Sim) lastChange(key uint64, lsn wal.LSN) wal.LSN {
	for ; lsn > 0; lsn-- {
		if record := s.history[lsn-1]; record%modelKeys == key || changesAll(record) {
			break
		}
	}
	return lsn
}

// readOnStandby reads all keys on n under its lease. Other steps run between the beginning of the
// read and its confirmation.
func (s *Sim) readOnStandby(n *node) {
	p := n.proc
	read, valid := p.beginLocalRead()
	if !valid || n.paused > s.now {
		return
	}
	if l := &p.leases; s.checksStandbyLeases() && l.source.clock() >= l.last.activeUntil {
		s.check.Fail("R32", "the lease of %s outlasts that of %s", n.name, l.source.name)
	}
	acked := s.acked
	applied := p.applied.LSN
	took := s.delay()
	if s.chance(1, 10) {
		took = s.between(0, 2*sc) // a script, or a slow disk
	}
	s.after(took, p, func() {
		for key := range uint64(modelKeys) {
			if read.Settled() && read.KeySettled(key) {
				s.stats.LocalReads++
				p.checkLocalRead(key, acked, applied)
			} else {
				p.renewStandbyLease()
			}
		}
	})
}

// checkLocalRead checks that p's value of key is not older than what was acked before the read, and
// not newer than what the next read on an active returns. It must also be the value that p had
// applied at the beginning, so that all keys are from one state.
func (p *proc) checkLocalRead(key uint64, acked, applied wal.LSN) {
	s := p.s
	if !s.checksStandbyLeases() || s.stats.Consented > 0 {
		return
	}
	got := s.lastChange(key, p.applied.LSN)
	if got > applied {
		s.check.Fail("R32", "%s confirms a read during which LSN %d changed its key", p.n.name, got)
	}
	if want := s.lastChange(key, acked); got < want {
		s.check.Fail("R32", "%s returns the value of LSN %d after LSN %d was acked", p.n.name, got, want)
	}
	for _, n := range s.nodes {
		if a := n.proc; a != nil && a.seq.open && a.mayRead() && a.applied.LSN < got {
			s.check.Fail("R32", "%s returns the value of LSN %d, and the active %s then that of LSN %d",
				p.n.name, got, n.name, s.lastChange(key, a.applied.LSN))
		}
	}
}
