package coresim

import (
	"container/heap"
	"errors"
	"math/rand/v2"
	"slices"

	"repld/replicate"
	"repld/wal"
)

// A virtual machine is set back together with its memory. Its process goes on, and has forgotten what it wrote and promised since. All rules are held under that as under an older disk
// (OldCopy), and no standby gives up a record for such an active. Two things are not prevented; a life ends where one of them happens, and is counted:
//
//	Forked    the active writes anew in its old epoch, and commits that alone, or sends it to a node that has no record which it lacks
//	Perjured  a node acks in an epoch below one that it had promised
const (
	Snapshot Kind = "snapshot" // of the node's memory and disk, while no promotion or change of the sync set is under way there
	Revert   Kind = "revert"   // to that snapshot; the machine goes on after For, with the clocks of then and without its connections
)

var errUnpromised = errors.New("beyond what is promised")

// DrawReverts makes a configuration of a seed in which one machine is set back with its memory, among some other faults.
func DrawReverts(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0x5e7))
	c := DrawLeases(seed)
	c.Nodes, c.Shared, c.Leases, c.Pace = 2+r.IntN(3), r.IntN(3) > 0, r.IntN(4) > 0, Time(2+r.IntN(20))*ms
	c.K, c.Shrink, c.Elections = 1+r.IntN(c.Nodes-1), c.Shared && r.IntN(3) == 0, c.Elections && c.Leases && c.Shared && c.Nodes > 2
	c.Events = draw(r, c, []Kind{Crash, Cut, Isolate, Pause, Promote, Coup, Switchover, Trim}, 300+r.IntN(2000))
	node, at := r.IntN(2)*r.IntN(c.Nodes), Time(500+r.IntN(2000))*ms // most often the first active
	c.Events = append(c.Events, Event{At: at, Kind: Snapshot, Node: node}, Event{At: at + Time(1+r.IntN(2000))*ms, Kind: Revert, Node: node, For: Time(r.IntN(700)) * ms})
	return c
}

// snapshot is a machine as it was.
type snapshot struct {
	at, missed Time
	proc       *proc
	disk       *disk
	memory     *memory
	steps      []event // that waited
	end        wal.LSN // of its log
	epoch      wal.Epoch
}

// takeSnapshot leaves out the moments in which the model keeps something in the variables of a closure, which cannot be copied.
func (n *node) takeSnapshot() {
	s, p := n.s, n.proc
	if p == nil || n.paused > s.now || len(p.runner.jobs)+len(p.runner.waiting)+len(p.conds) > 0 || p.look.busy {
		return
	}
	n.snapshot = &snapshot{at: s.now, missed: n.missed, proc: p, disk: n.disk, memory: remember(p, n.disk), end: p.log().End().LSN, epoch: p.fence.Epoch()}
	for _, e := range s.queue {
		if e.p == p {
			n.snapshot.steps = append(n.snapshot.steps, e)
		}
	}
}

func (n *node) revert(down Time) {
	s, was := n.s, n.snapshot
	if was == nil || was.disk != n.disk || s.sick(n) {
		return
	}
	had := n.disk.log.End().LSN
	n.crash(2)
	was.memory.restore()
	p, gap := was.proc, s.now+down-was.at
	n.proc, n.forgot, n.reverts = p, n.obeyed, n.reverts+1
	n.paused, n.frozen, n.missed = s.now+down, true, was.missed+gap
	s.queue = slices.DeleteFunc(s.queue, func(e event) bool { return e.p == p })
	for _, e := range was.steps {
		e.at += gap
		s.queue = append(s.queue, e)
	}
	heap.Init(&s.queue)
	p.loseStreams()

	s.note(n, "reverted", uint64(had), uint64(was.end))
	s.stats.Reverted++
	if n.amnesic = p.seq.open && had > was.end; n.amnesic {
		s.stats.Amnesic++
	}
	s.hurt, s.copies = true, true
	s.check.Replaced(n.name)
	n.lacks(had)
}

// loseStreams has a process that was set back find out that its peers know its connections no more.
func (p *proc) loseStreams() {
	lose := func(t *stream, end int, then func()) {
		t.closed[end] = true
		p.s.after(p.s.delay(), p, then)
	}
	if f := p.follower.receiving; f != nil {
		lose(f.t, standbyEnd, func() { f.end(errStreamDown) })
	}
	for _, sv := range p.served {
		lose(sv.t, senderEnd, sv.end)
	}
}

// connected returns what reports whether the connections that the node has now are still its own.
func (n *node) connected() func() bool {
	reverts := n.reverts
	return func() bool { return n.reverts == reverts }
}

// forgot is replicate's served.forgot.
func (sv *served) forgot(next replicate.Action) bool {
	p, end := sv.p, sv.hello.end
	if sv.standby == nil {
		return p.fence.State().WasActive(p.n.name, end.Epoch) && sv.progress.Forgot(next, end.Epoch, p.ackedIn(sv.peer.name, end.Epoch)) && replicate.Rewritten(p.log(), end)
	}
	return sv.progress.Forgot(next, sv.epoch, sv.hadAcked)
}

// compare is Sender.Compare; it reports whether the process ends.
func (p *proc) compare(standby string, end wal.Position) bool {
	return p.ackedIn(standby, end.Epoch) && replicate.Rewritten(p.log(), end) && p.endsAsSetBack(end)
}

func (p *proc) ackedIn(standby string, epoch wal.Epoch) bool {
	b := p.standbys[standby]
	return b != nil && b.epoch == epoch && b.acked > 0
}

// endsAsSetBack is group.setBack, for a log of another node that ends at end.
func (p *proc) endsAsSetBack(end wal.Position) bool {
	if p.s.mutant(ServeSetBack) {
		return false
	}
	if p.n.reverts == 0 && !p.s.copies {
		p.s.check.Fail("R12", "%s takes itself for set back by a standby at %v, and was not", p.n.name, end)
	}
	p.s.stats.FoundOut++
	if p.setVoter(false) {
		p.n.crash(2) // an orderly end
		p.s.after(p.s.between(20*ms, 300*ms), nil, p.n.start)
	}
	return true
}

// What an active is doing with a record.
const (
	sending    = false
	committing = true
)

// forks reports whether an active that was set back lets a record up to lsn take effect that it wrote since, and ends the life then. If it had forgotten no record but only a later
// epoch, it is a stale active like any other until it commits.
func (p *proc) forks(lsn wal.LSN, commits bool) bool {
	n, was := p.n, p.n.snapshot
	if n.reverts == 0 || p != was.proc || p.serving != was.epoch || lsn <= was.end || !n.amnesic && !(commits && n.forgot > was.epoch) {
		return false
	}
	p.s.stats.Forked++
	p.s.stopped = errUnpromised
	return true
}

// wroteTwice reports whether the node was set back as the active of an epoch, and had forgotten records of it.
func (n *node) wroteTwice(e wal.Epoch) bool { return n.amnesic && n.snapshot.epoch == e }

// writtenTwice reports whether some of the frames may be those that an active wrote after it was set back. A node that is seeded goes by epochs to find what the history lacks
// (wal.Epochs.Common), and keeps no copy of these. None of them was acked.
func (s *Sim) writtenTwice(frames []*frame) bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool {
		return slices.ContainsFunc(frames, func(f *frame) bool { return n.wroteTwice(f.epoch) && f.first > n.snapshot.end })
	})
}

// acks notes what an ack in an epoch says of a node that was set back.
func (n *node) acks(epoch wal.Epoch, durable wal.LSN) {
	switch {
	case n.reverts == 0:
	case epoch < n.forgot:
		n.s.stats.Perjured++
		n.s.stopped = errUnpromised
	case durable >= n.owes:
		n.setBack = false
	}
}
