package coresim

import (
	"container/heap"
	"fmt"
	"math/rand/v2"

	"repld/failover"
	"repld/test/torture/invariant"
	"repld/wal"
)

// Sim is one run: a cluster, its scheduler and its checker. Everything happens on one goroutine, in
// the order of (time, sequence).
type Sim struct {
	c             Config
	now           Time
	seq           uint64
	queue         queue
	rng           *rand.Rand
	nodes         []*node
	store         *tokenStore // nil without a shared one
	net           network
	check         *invariant.Checker
	trace         trace
	stats         Stats
	faultsStopped bool // the cluster must now become healthy

	records         uint64   // counter that makes record contents unique
	reducedK        bool     // k was below its configured value at some point
	restoredOldCopy bool     // a disk was restored from an older copy at some point
	lossPossible    bool     // a disk lost data, or an operator allowed data loss
	leaseUnsafe     bool     // a lease assumption was broken, so lease reads are not checked
	acked           wal.LSN  // highest LSN acked to a client
	history         []uint64 // the committed records, if standbys answer reads
	forced          []forcedEpoch
	// Newest membership known to enough nodes when a removal advanced.
	propagatedMembers *failover.Members
	clients           clients
	operator          operator
	stopped           error // ends the run
}

// Stats counts what a run did.
type Stats struct {
	Steps       uint64
	Time        Time
	Faults      int
	Promotions  int // successful promotions
	Refused     int
	Elections   int // automatic promotions started
	SteppedDown int // actives that stepped down without a lease
	Read        int // linearizable reads answered
	LocalReads  int // those of standbys
	Consented   int
	Switchover  int
	Written     int
	Acked       int
	Unknown     int
	Restarts    int
	Seeded      int // snapshots installed
	Cut         int // frames cut and saved
	SetChanges  int
	// Promotion required allowing data loss although no disk lost data.
	Stuck               int
	Nudged              int // an operator had to start a new epoch for a standby to rejoin
	Excused             int // promotions that counted an undetectable old copy of a disk
	ReorderedBeats      int // heartbeats that came after a newer one
	Frozen              int // machines frozen together with their clocks
	StaleLeaseReads     int // stale reads under a lease whose assumptions were broken
	Rejected            int // live nodes that were considered dead
	Reconfigured        int // nodes that were given another configuration
	Leaving             int // removals started
	Left                int // removals completed
	Rejoined            int // removed nodes that were added back
	RestoredDisks       int // disks restored from an older copy
	StaleAnswers        int // fence answers ignored because peers had seen a higher position
	VotesAgainstRemoved int // votes against a removed active within its lease
	Reverted            int // VM rollbacks
	ForgotWrites        int // rollbacks of actives that had written since the snapshot
	RollbacksDetected   int // actives that learned of their rollback from a standby
	// Snapshots that replaced frames possibly written after a rollback.
	Unsaved        int
	Forked         int       // runs ended by a forked history (revert.go)
	BrokenPromises int       // runs ended because a node has forgotten a promised epoch
	Resumed        int       // outages in which writes resumed without an operator
	Epoch          wal.Epoch // highest
	Healed         Time      // time from the last fault until healthy
}

func (s *Stats) add(o Stats) {
	s.Steps += o.Steps
	s.Time += o.Time
	s.Faults += o.Faults
	s.Promotions += o.Promotions
	s.Refused += o.Refused
	s.Consented += o.Consented
	s.Elections += o.Elections
	s.SteppedDown += o.SteppedDown
	s.Read += o.Read
	s.LocalReads += o.LocalReads
	s.Switchover += o.Switchover
	s.Written += o.Written
	s.Acked += o.Acked
	s.Unknown += o.Unknown
	s.Restarts += o.Restarts
	s.Seeded += o.Seeded
	s.Cut += o.Cut
	s.SetChanges += o.SetChanges
	s.Excused += o.Excused
	s.ReorderedBeats += o.ReorderedBeats
	s.Frozen += o.Frozen
	s.StaleLeaseReads += o.StaleLeaseReads
	s.Rejected += o.Rejected
	s.RestoredDisks += o.RestoredDisks
	s.StaleAnswers += o.StaleAnswers
	s.VotesAgainstRemoved += o.VotesAgainstRemoved
	s.Reverted += o.Reverted
	s.ForgotWrites += o.ForgotWrites
	s.RollbacksDetected += o.RollbacksDetected
	s.Unsaved += o.Unsaved
	s.Forked += o.Forked
	s.BrokenPromises += o.BrokenPromises
	s.Reconfigured += o.Reconfigured
	s.Leaving += o.Leaving
	s.Left += o.Left
	s.Rejoined += o.Rejoined
	s.Nudged += o.Nudged
	s.Stuck += o.Stuck
	s.Resumed += o.Resumed
	s.Epoch = max(s.Epoch, o.Epoch)
	s.Healed = max(s.Healed, o.Healed)
}

// event is a scheduled step. Steps of a dead process are dropped, and those of a paused process are
// postponed.
type event struct {
	at  Time
	seq uint64
	p   *proc
	fn  func()
}

type queue []event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(event)) }
func (q *queue) Pop() any {
	old := *q
	e := old[len(old)-1]
	old[len(old)-1] = event{}
	*q = old[:len(old)-1]
	return e
}

// at schedules fn, as a step of p unless that is nil.
func (s *Sim) at(t Time, p *proc, fn func()) {
	s.seq++
	heap.Push(&s.queue, event{at: t, seq: s.seq, p: p, fn: fn})
}

// after schedules fn as a step of p, by p's own clock.
func (s *Sim) after(d Time, p *proc, fn func()) {
	if p != nil {
		d += d * p.n.drift / 1000
	}
	s.at(s.now+d, p, fn)
}

// step runs the next event.
func (s *Sim) step() {
	e := heap.Pop(&s.queue).(event)
	s.now = max(s.now, e.at)
	if p := e.p; p != nil {
		if p.dead {
			return
		}
		if until := p.n.paused; until > s.now {
			s.at(until, p, e.fn)
			return
		}
	}
	s.stats.Steps++
	s.trace.mix(uint64(s.now))
	e.fn()
}

// run executes steps until the given time, until a violation occurs, or until done returns true.
func (s *Sim) run(until Time, done func() bool) {
	for s.check.Err() == nil && s.stopped == nil && len(s.queue) > 0 && s.queue[0].at <= until && (done == nil || !done()) {
		s.step()
	}
	if s.check.Err() == nil && (done == nil || !done()) {
		s.now = max(s.now, until)
	}
}

func (s *Sim) chance(n, of int) bool { return n > 0 && s.rng.IntN(of) < n }

// between returns a random duration in [a, b].
func (s *Sim) between(a, b Time) Time { return a + Time(s.rng.Int64N(int64(b-a+1))) }

// syncTime is how long a sync takes.
func (s *Sim) syncTime() Time {
	if s.c.Slow && !s.faultsStopped {
		return s.between(ms/2, 30*ms)
	}
	return s.between(100*us, 3*ms)
}

func (s *Sim) mutant(m Mutant) bool { return s.c.Mutant == m }

// traceEvent adds an event to the trace hash, and formats a trace line if tracing is on.
func (s *Sim) traceEvent(n *node, what string, args ...uint64) {
	s.trace.mixString(what)
	for _, a := range args {
		s.trace.mix(a)
	}
	if !s.trace.on || what == "gossip" {
		return
	}
	who := "-"
	if n != nil {
		who = n.name
	}
	s.trace.line(fmt.Sprintf("%10.3f %s %s %v", float64(s.now)/float64(ms), who, what, args))
}

// tracef adds a trace line that does not affect the hash.
func (s *Sim) tracef(n *node, format string, args ...any) {
	if s.trace.on {
		s.trace.line(fmt.Sprintf("%10.3f %s   %s", float64(s.now)/float64(ms), n.name, fmt.Sprintf(format, args...)))
	}
}
