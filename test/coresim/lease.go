package coresim

import (
	"repld/failover"
	"repld/wal"
)

// mayRead reports whether the read lease is valid.
func (p *proc) mayRead() bool {
	from, until := p.voter.lease.Span()
	now := p.n.clock()
	return from <= now && now < until
}

// syncSets returns the current sync set and the pending one, if any.
func (p *proc) syncSets() (sets []wal.SyncSet) {
	if p.commit.rule == nil {
		return nil
	}
	current, pending := p.commit.rule.Rule()
	sets = append(sets, current)
	if pending != nil {
		sets = append(sets, *pending)
	}
	return sets
}

// configureLease updates the lease's voters and quorum rules, as package group does.
func (p *proc) configureLease() {
	if p.voter == nil {
		return
	}
	p.voter.lease.Voters(p.n.disk.members.Voting(p.n.configured()[1:]), p.n.clock())
	p.voter.lease.Terms(p.majority(), p.syncSets(), p.n.clock())
}

// awaitOlderLeases calls done once no former active can still serve reads.
func (p *proc) awaitOlderLeases(j *job, done func(bool)) {
	v := p.voter
	if v == nil || p.s.mutant(NoLeaseWait) {
		done(true)
		return
	}
	older := func() bool {
		of, left := v.promise.Left(p.fence.Epoch(), p.n.clock())
		v.lease.Owes(p.n.name, of, left, p.n.clock())
		return v.lease.Older() <= p.n.clock()
	}
	p.poll(j, 0, older, func(ok bool) {
		if !ok || !p.majority() {
			done(ok)
			return
		}
		p.poll(j, 3*leaseLength, p.mayRead, func(bool) { done(!j.canceled) })
	})
}

// poll waits for a condition that depends on the passage of time.
func (p *proc) poll(j *job, limit Time, ok func() bool, done func(bool)) {
	began := p.s.now
	var look func()
	look = func() {
		switch {
		case j.canceled:
			done(false)
		case ok():
			done(true)
		case limit > 0 && p.s.now-began > limit:
			done(false)
		default:
			p.s.after(10*ms, p, look)
		}
	}
	look()
}

// read performs a linearizable read on the node that the client believes to be active.
func (s *Sim) read(n *node) {
	p := n.proc
	if p == nil || p.voter == nil || !p.seq.open {
		return
	}
	s.after(0, p, func() { // a paused process replies when it resumes
		if !p.seq.open {
			return
		}
		acked := s.acked
		p.confirmRead(func(ok bool) {
			if !p.seq.open || !ok && !s.mutant(NoLease) {
				return
			}
			s.stats.Read++
			stale := p.applied.LSN < acked && s.stats.Consented+s.stats.Excused == 0
			switch {
			case s.restoredOldCopy: // a restored disk has forgotten its promises and its grants
			case s.c.Confirmed && stale:
				s.check.Fail("R14", "%s answers a read in epoch %d at LSN %d, but LSN %d was acked before it came",
					n.name, p.fence.Epoch(), p.applied.LSN, acked)
			case s.c.Confirmed:
			case !s.leaseUnsafe:
				s.check.Read(n.name, p.fence.Epoch(), p.applied.LSN)
			case stale:
				s.stats.StaleLeaseReads++
			}
		})
	})
}

// confirmRead calls done(true) once the quorum has acked a heartbeat sent after this call, or
// done(false) on timeout. Without Config.Confirmed it checks only the lease.
func (p *proc) confirmRead(done func(bool)) {
	if !p.s.c.Confirmed {
		done(p.mayRead())
		return
	}
	c := p.voter.currentConfirmations()
	epoch, ticket := c.Epoch(), c.Issue()
	p.voter.beat()
	confirmed := func() bool {
		c := p.voter.currentConfirmations()
		return c.Epoch() == epoch && c.Confirmed() >= ticket && p.mayRead()
	}
	p.poll(new(job), 3*leaseLength, confirmed, done)
}

// currentConfirmations returns the confirmations, with the epoch and the quorum of the lease.
func (v *voter) currentConfirmations() *failover.Confirmations {
	v.confirmations.Follow(v.lease.Quorum())
	return &v.confirmations
}

// receiveConfirmation records a supporting ack of a heartbeat that covers the tickets up to last.
// It takes a moment, in which a read can overtake it, as it would on another goroutine.
func (v *voter) receiveConfirmation(peer string, epoch wal.Epoch, last failover.Ticket) {
	s := v.p.s
	if !s.c.Confirmed {
		return
	}
	s.after(50*us, v.p, func() {
		c := v.currentConfirmations()
		if s.mutant(EarlyConfirmation) {
			last = c.Issued()
		}
		c.Answered(peer, epoch, last)
	})
}
