package coresim

import (
	"slices"

	leaserule "repld/internal/group/standbylease/rule"
	"repld/replicate"
	"repld/wal"
)

// syncSetManager models syncset.Manager, which maintains the sync set while this node is active.
type syncSetManager struct {
	busy    bool
	stuckAt wal.LSN
	since   Time // 0: not stuck
}

// shrinkAfter is how long a commit waits before the set is made smaller.
const shrinkAfter = 700 * ms

// nextSync is the configured set.
func (p *proc) nextSync() wal.SyncSet {
	m := p.n.disk.members
	members := slices.DeleteFunc(slices.Clone(p.names()[1:]), func(n string) bool { return !m.MayCount(n) })
	if only := p.s.c.SyncMembers; only != nil {
		members = slices.DeleteFunc(members, func(n string) bool { return !slices.Contains(only, n) })
	}
	return wal.SyncSet{Members: members, K: min(p.s.c.K, len(members))}
}

func (p *proc) checkSyncSet() {
	l := &p.syncManager
	if !p.seq.open || p.commit.rule == nil {
		l.since = 0
		return
	}
	if l.busy {
		return
	}
	current, pending := p.commit.rule.Rule()
	if pending != nil {
		p.settle(*pending)
		return
	}
	full := p.nextSync()
	if current.K < full.K || len(current.Members) < len(full.Members) || slices.ContainsFunc(current.Members, p.n.disk.members.Leaves) {
		if len(p.ackingMembers(full.Members, p.commit.lsn)) >= full.K {
			full.Version = current.Version + 1
			p.changeSyncSet(full)
			return
		}
	}
	if !p.s.c.Shrink || !p.commitStalled() {
		return
	}
	here := p.ackingMembers(current.Members, 0)
	next := wal.SyncSet{Version: current.Version + 1, Members: here, K: min(current.K, len(here))}
	members := slices.Sorted(slices.Values(current.Members))
	if next.K != current.K || !slices.Equal(members, here) {
		p.changeSyncSet(next)
	}
}

func (p *proc) commitStalled() bool {
	l := &p.syncManager
	at := p.commit.lsn
	if at >= p.log().Durable().LSN {
		l.since = 0
		return false
	}
	if l.since == 0 || l.stuckAt != at {
		l.stuckAt, l.since = at, p.s.now
		return false
	}
	// With standby leases, the wait is shorter than a lease, so that it cannot replace R32.
	return p.s.now-l.since >= shrinkAfter || p.usesStandbyLeases()
}

// changeSyncSet performs the steps of R6 in order.
func (p *proc) changeSyncSet(to wal.SyncSet) {
	rule := p.commit.rule
	var err error
	p.updateRule(func() { err = rule.SetRule(to) })
	if err != nil {
		return
	}
	p.configureLease()
	p.s.tracef(p.n, "sync set: pending %v", to)
	p.syncManager.busy = true
	mine := func() bool { return p.commit.rule == rule }
	p.await(nil, 2*sc, func() bool { return !mine() || rule.Covered() }, func(ok bool) {
		p.syncManager.busy = false
		switch {
		case !mine():
		case !ok:
			p.updateRule(rule.Abandon)
		default:
			p.settle(to)
		}
	})
}

// settle completes the pending change once it breaks no lease.
func (p *proc) settle(to wal.SyncSet) {
	rule := p.commit.rule
	p.syncManager.busy = true
	current, _ := rule.Rule()
	p.awaitStandbyLeases(new(job), leaserule.Unaffected(current, to), ChangeIgnoresLeases, func() {
		p.syncManager.busy = false
		if p.commit.rule == rule {
			p.recordAndActivate(to)
		}
	})
}

// recordAndActivate records the pending set and then makes it the only one in effect.
func (p *proc) recordAndActivate(to wal.SyncSet) {
	rule := p.commit.rule
	mine := func() bool { return p.commit.rule == rule }
	p.syncManager.busy = true
	p.recordSyncSet(to, func(ok bool) {
		p.syncManager.busy = false
		if !ok || !mine() {
			return
		}
		p.sync = to
		p.pumpAll()
		if p.s.store != nil {
			p.activateSyncSet(rule, to)
			return
		}
		p.syncManager.busy = true
		p.await(nil, 2*sc, func() bool { return !mine() || rule.Recorded() }, func(ok bool) {
			p.syncManager.busy = false
			if ok && mine() {
				p.activateSyncSet(rule, to)
			}
		})
	})
}

func (p *proc) activateSyncSet(rule *replicate.CommitRule, to wal.SyncSet) {
	var err error
	p.updateRule(func() { err = rule.Settle() })
	if err == nil {
		p.s.stats.SetChanges++
		p.s.reducedK = p.s.reducedK || to.K < p.s.c.K
		p.s.traceEvent(p.n, "sync set", to.Version, uint64(to.K), uint64(len(to.Members)))
	}
}

// recordSyncSet writes the set into the token and into this node's own epoch file.
func (p *proc) recordSyncSet(to wal.SyncSet, done func(bool)) {
	observe := func(e wal.Epoch) { done(p.must(p.fence.Observe(e, p.n.name, to))) }
	if p.s.mutant(SettleUnrecorded) {
		done(true)
		return
	}
	p.accessToken("load token", 0, nil, func(rec tokenRecord, err error) {
		if err != nil || rec.Epoch != p.fence.Epoch() || rec.Holder != p.n.name {
			done(false)
			return
		}
		if rec.Sync.Version >= to.Version {
			observe(rec.Epoch)
			return
		}
		next := rec
		next.Sync, next.Reason = to, "sync set changed"
		p.accessToken("record sync set", rec.Rev, &next, func(_ tokenRecord, err error) {
			if err != nil {
				done(false)
				return
			}
			observe(rec.Epoch)
		})
	})
}

// ackingMembers returns the sorted members whose acks count and have reached lsn.
func (p *proc) ackingMembers(members []string, lsn wal.LSN) []string {
	here := []string{}
	for _, sv := range p.senders {
		if sv.hello.purpose == replicate.Follow && sv.counts && sv.durable >= lsn && slices.Contains(members, sv.peer.name) {
			here = append(here, sv.peer.name)
		}
	}
	slices.Sort(here)
	return here
}
