package failover

import (
	"slices"

	"repld/wal"
)

// ReadLease tells when the active may answer linearizable reads (R14): while it has its Lease, and not before those of older actives are over.
//
// It is pure: no clock, no I/O.
type ReadLease struct {
	lease *Lease
	epoch wal.Epoch
	began Mono  // epoch: acks of what was sent before do not count
	debts Debts // to older actives

	from, until Mono
	begun       bool // reads were answered in this epoch
}

// Support is a voter's word in its ack of a heartbeat.
type Support struct {
	Epoch wal.Epoch // that the voter obeys
	Sent  Mono      // when the heartbeat was sent, on the active's clock
	For   Mono      // how long the voter keeps its promise; 0 if it does not say (of an older version): as long as this node would
	Of    string    // an older active that the voter still owes something, "" if there may be several
	Left  Mono      // for how much longer
}

// NewReadLease returns the lease of a node that was never active.
func NewReadLease(o LeaseOptions) *ReadLease { return &ReadLease{lease: NewLease(o)} }

// Fenced begins the epoch that answers granted to candidate, this node. Nothing is leased before Begin.
func (l *ReadLease) Fenced(epoch wal.Epoch, candidate string, answers []Answer, now Mono) {
	l.debts.Fenced(candidate, epoch, answers, now)
	l.Begin(epoch, wal.SyncSet{K: 1}, now)
}

// Begin names the sync set of the epoch, before its first record.
func (l *ReadLease) Begin(epoch wal.Epoch, sync wal.SyncSet, now Mono) {
	l.epoch, l.began = epoch, now
	l.from, l.until, l.begun = 0, 0, false
	l.lease.Reset(sync)
	l.settle(now)
}

// Acked takes a voter's support.
func (l *ReadLease) Acked(voter string, s Support, now Mono) {
	if s.Epoch != l.epoch || s.Sent < l.began {
		return
	}
	if s.For == 0 {
		s.For = l.lease.o.Length
	}
	l.debts.Heard(voter, s.Of, s.Left, now)
	l.lease.Acked(voter, s.Sent, s.For)
	l.settle(now)
}

// Owes takes a voter's newest word on what it owes older actives, this node's own for one.
func (l *ReadLease) Owes(voter, of string, left, now Mono) {
	l.debts.Heard(voter, of, left, now)
	l.settle(now)
}

// Terms says whether a majority is needed, which maintenance suspends, and the sync sets in force, nil if they are the same.
func (l *ReadLease) Terms(majority bool, sets []wal.SyncSet, now Mono) {
	if majority && !l.lease.o.Majority {
		l.begun, l.until = false, 0 // reads were answered by nobody's word, perhaps
	}
	l.lease.SetMajority(majority)
	if sets != nil {
		l.lease.SetSync(sets...)
	}
	l.settle(now)
}

// Away names the voters that the lease does without (Lease.SetAway). One that is back may have supported another active meanwhile.
func (l *ReadLease) Away(names []string, now Mono) {
	for _, was := range l.lease.away {
		if !slices.Contains(names, was) {
			l.begun, l.until = false, 0
		}
	}
	l.lease.SetAway(names)
	l.settle(now)
}

// Voters is Lease.SetVoters.
func (l *ReadLease) Voters(others []string, now Mono) {
	l.lease.SetVoters(others)
	l.settle(now)
}

// Ask is Lease.Ask.
func (l *ReadLease) Ask(former []Electorate, now Mono) {
	l.lease.Ask(former)
	l.settle(now)
}

// Older returns the moment from which on no older active answers reads, as far as the voters that were heard know.
func (l *ReadLease) Older() Mono { return l.debts.Until() }

// Span returns from when to when reads may be answered, if nothing else is heard. They end after the beginning, or there are none.
func (l *ReadLease) Span() (from, until Mono) { return l.from, l.until }

// Confirmed is Lease.Confirmed. A read that came before that moment may be answered whatever the clock did meanwhile.
func (l *ReadLease) Confirmed() Mono { return l.lease.Confirmed() }

// settle finds the new span. The first one of an epoch waits for the end of what its voters owe older actives: a node that a person promoted without a lease hears from them only then.
// Later ones need not: no voter of the first one has supported an older active since.
func (l *ReadLease) settle(now Mono) {
	if l.begun = l.begun || l.from <= now && now < l.until; !l.begun {
		l.from = l.debts.Until()
	}
	l.until = l.lease.Until()
}

// Debts are a candidate's view of the promises to older actives (R14): for how much longer one of them may answer reads, by the newest word of each voter. A voter's word may become less:
// it learned that the older active's process is gone.
//
// The zero value owes nobody anything.
type Debts struct {
	granted map[string]bool // nodes that granted the epoch to the candidate: what they held is over
	words   map[string]debt // of voters
}

type debt struct {
	of    string // "" if there may be several
	until Mono
}

// Fenced takes the answers to the fence of epoch, which candidate asked for. What others said before still holds: a candidate that tries again may not reach them any more.
func (d *Debts) Fenced(candidate string, epoch wal.Epoch, answers []Answer, now Mono) {
	for voter, w := range d.words {
		if d.granted[w.of] || w.until <= now {
			delete(d.words, voter)
		}
	}
	d.granted = map[string]bool{}
	for _, a := range answers {
		if a.Reachable && a.Epoch == epoch && a.Holder == candidate {
			d.granted[a.Node] = true
			d.Heard(a.Node, a.LeaseOf, a.LeaseLeft, now)
		}
	}
}

// Heard takes what voter says now, after Promise.Left.
func (d *Debts) Heard(voter, of string, left, now Mono) {
	if d.words == nil {
		d.words = map[string]debt{}
	}
	d.words[voter] = debt{of, now + left}
}

// Until returns the moment from which on no older active answers reads, as far as the voters that were heard know.
func (d *Debts) Until() (until Mono) {
	for _, w := range d.words {
		if !d.granted[w.of] {
			until = max(until, w.until)
		}
	}
	return until
}
