package coresim

import (
	"container/heap"
	"errors"
	"math/rand/v2"
	"slices"

	"repld/replicate"
	"repld/wal"
)

// These events roll a virtual machine back together with its memory. The process continues, but has
// forgotten its later writes and promises. All rules must hold as for OldCopy, and no standby may
// discard a record in favor of such an active. Two outcomes cannot be prevented; they end the run
// and are counted in Stats:
//
//   - Forked: the active writes new records in its old epoch, and commits them alone or sends them
//     to a node that has none of the forgotten records.
//   - BrokenPromises: a node acks in an epoch below one that it had promised.
const (
	// Saves memory and disk, unless a promotion or sync set change is in progress.
	Snapshot Kind = "snapshot"
	// Restores the snapshot; the machine resumes after For with its old clocks and no connections.
	Revert Kind = "revert"
)

var errOutsideGuarantees = errors.New("beyond what is promised")

// DrawReverts generates a configuration with one VM rollback among other faults.
func DrawReverts(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0x5e7))
	c := DrawLeases(seed)
	c.Nodes, c.Shared, c.Leases, c.WriteInterval = 2+r.IntN(3), r.IntN(3) > 0, r.IntN(4) > 0, Time(2+r.IntN(20))*ms
	c.K, c.Shrink, c.Elections = 1+r.IntN(c.Nodes-1), c.Shared && r.IntN(3) == 0, c.Elections && c.Leases && c.Shared && c.Nodes > 2
	c.Events = drawEvents(r, c, []Kind{Crash, Cut, Isolate, Pause, Promote, PartitionAndPromote, Switchover, Trim}, 300+r.IntN(2000))
	node, at := r.IntN(2)*r.IntN(c.Nodes), Time(500+r.IntN(2000))*ms // most often the first active
	c.Events = append(c.Events, Event{At: at, Kind: Snapshot, Node: node}, Event{At: at + Time(1+r.IntN(2000))*ms, Kind: Revert, Node: node, For: Time(r.IntN(700)) * ms})
	return c
}

// vmSnapshot is the saved state of a machine.
type vmSnapshot struct {
	at, missed Time
	proc       *proc
	disk       *disk
	memory     *memorySnapshot
	steps      []event // steps that were pending
	end        wal.LSN // end of the log
	epoch      wal.Epoch
}

// takeSnapshot saves the machine's state. It does nothing while the model holds state in closure
// variables, which cannot be copied.
func (n *node) takeSnapshot() {
	s, p := n.s, n.proc
	if p == nil || n.paused > s.now || len(p.runner.jobs)+len(p.runner.waiting)+len(p.conds) > 0 || p.syncManager.busy {
		return
	}
	n.snapshot = &vmSnapshot{at: s.now, missed: n.missed, proc: p, disk: n.disk, memory: snapshotMemory(p, n.disk), end: p.log().End().LSN, epoch: p.fence.Epoch()}
	for _, e := range s.queue {
		if e.p == p {
			n.snapshot.steps = append(n.snapshot.steps, e)
		}
	}
}

func (n *node) revert(down Time) {
	s, was := n.s, n.snapshot
	if was == nil || was.disk != n.disk || s.otherNodeLacksData(n) {
		return
	}
	had := n.disk.log.End().LSN
	n.crash(2)
	was.memory.restore()
	p, gap := was.proc, s.now+down-was.at
	n.proc, n.forgottenEpoch, n.reverts = p, n.lastEpoch, n.reverts+1
	n.paused, n.frozen, n.missed = s.now+down, true, was.missed+gap
	s.queue = slices.DeleteFunc(s.queue, func(e event) bool { return e.p == p })
	for _, e := range was.steps {
		e.at += gap
		s.queue = append(s.queue, e)
	}
	heap.Init(&s.queue)
	p.loseStreams()

	s.traceEvent(n, "reverted", uint64(had), uint64(was.end))
	s.stats.Reverted++
	if n.forgotWrites = p.seq.open && had > was.end; n.forgotWrites {
		s.stats.ForgotWrites++
	}
	s.lossPossible, s.restoredOldCopy = true, true
	s.check.RolledBack(n.name)
	n.markMissing(had)
}

// loseStreams makes a rolled-back process discover that its connections are gone.
func (p *proc) loseStreams() {
	lose := func(t *stream, end int, then func()) {
		t.closed[end] = true
		p.s.after(p.s.delay(), p, then)
	}
	if f := p.follower.receiving; f != nil {
		lose(f.t, standbyEnd, func() { f.end(errStreamDown) })
	}
	for _, sv := range p.senders {
		lose(sv.t, senderEnd, sv.end)
	}
}

// connected returns a function that reports whether the node's current connections are still valid,
// that is, no rollback has happened since.
func (n *node) connected() func() bool {
	reverts := n.reverts
	return func() bool { return n.reverts == reverts }
}

// detectsRollback reports whether the standby's log shows that this node was rolled back, as the
// sender in package replicate does.
func (sv *senderStream) detectsRollback(next replicate.Action) bool {
	p, end := sv.p, sv.hello.end
	if sv.standby == nil {
		return p.fence.State().WasActive(p.n.name, end.Epoch) && sv.progress.Forgot(next, end.Epoch, p.ackedIn(sv.peer.name, end.Epoch)) && replicate.Rewritten(p.log(), end)
	}
	return sv.progress.Forgot(next, sv.epoch, sv.hadAcked)
}

// compare models Sender.Compare and reports whether the process exits.
func (p *proc) compare(standby string, end wal.Position) bool {
	return p.ackedIn(standby, end.Epoch) && replicate.Rewritten(p.log(), end) && p.exitOnRollback(end)
}

func (p *proc) ackedIn(standby string, epoch wal.Epoch) bool {
	b := p.standbys[standby]
	return b != nil && b.epoch == epoch && b.acked > 0
}

// exitOnRollback gives up the vote and restarts the process after a peer's log, ending at end, has
// revealed a rollback.
func (p *proc) exitOnRollback(end wal.Position) bool {
	if p.s.mutant(ServeAfterRollback) {
		return false
	}
	if p.n.reverts == 0 && !p.s.restoredOldCopy {
		p.s.check.Fail("R12", "%s takes itself for set back by a standby at %v, and was not", p.n.name, end)
	}
	p.s.stats.RollbacksDetected++
	if p.setVoter(false) {
		p.n.crash(2) // clean shutdown
		p.s.after(p.s.between(20*ms, 300*ms), nil, p.n.start)
	}
	return true
}

// Values for the commits parameter of forks.
const (
	sending    = false
	committing = true
)

// forks reports whether a rolled-back active is about to send or commit a record, up to lsn, that
// it wrote after the rollback. If so, the run ends. An active that forgot only a later epoch, but
// no records, is an ordinary stale active until it commits.
func (p *proc) forks(lsn wal.LSN, commits bool) bool {
	n, was := p.n, p.n.snapshot
	if n.reverts == 0 || p != was.proc || p.serving != was.epoch || lsn <= was.end || !n.forgotWrites && !(commits && n.forgottenEpoch > was.epoch) {
		return false
	}
	p.s.stats.Forked++
	p.s.stopped = errOutsideGuarantees
	return true
}

// wroteTwice reports whether the node was rolled back as the active of epoch e and forgot records
// of that epoch.
func (n *node) wroteTwice(e wal.Epoch) bool { return n.forgotWrites && n.snapshot.epoch == e }

// writtenTwice reports whether an active may have written any of the frames after a rollback. A
// node being seeded finds the divergence by epoch (wal.Epochs.Common), so it does not save these
// frames. None of them was acked.
func (s *Sim) writtenTwice(frames []*frame) bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool {
		return slices.ContainsFunc(frames, func(f *frame) bool { return n.wroteTwice(f.epoch) && f.first > n.snapshot.end })
	})
}

// recordAck checks whether an ack from a rolled-back node breaks a promise or shows that it has
// caught up.
func (n *node) recordAck(epoch wal.Epoch, durable wal.LSN) {
	switch {
	case n.reverts == 0:
	case epoch < n.forgottenEpoch:
		n.s.stats.BrokenPromises++
		n.s.stopped = errOutsideGuarantees
	case durable >= n.missingUpTo:
		n.rolledBack = false
	}
}
