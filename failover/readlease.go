package failover

import (
	"slices"

	"repld/wal"
)

// ReadLease determines when the active may serve linearizable reads (R14): while it holds its
// Lease, and after the leases of previous actives have expired.
//
// ReadLease reads no clock and does no I/O.
type ReadLease struct {
	lease       *Lease
	epoch       wal.Epoch
	epochStart  Mono              // acks of heartbeats sent earlier do not count
	outstanding OutstandingLeases // leases of previous actives

	from, until Mono
	serving     bool // reads have been allowed in this epoch
}

// Support is the lease information in a voter's heartbeat ack.
type Support struct {
	Epoch wal.Epoch // the voter's current epoch
	Sent  Mono      // when the heartbeat was sent, on the active's clock
	// For is the duration of the voter's promise. 0 means this node's lease length.
	For  Mono
	Of   string // previous active that still holds a promise; "" if there may be several
	Left Mono   // remaining duration of that promise
}

// NewReadLease returns the lease of a node that was never active.
func NewReadLease(o LeaseOptions) *ReadLease { return &ReadLease{lease: NewLease(o)} }

// Fenced starts the epoch that the answers have granted to candidate, which is this node. There is
// no lease until Begin is called.
func (l *ReadLease) Fenced(epoch wal.Epoch, candidate string, answers []Answer, now Mono) {
	l.outstanding.Fenced(candidate, epoch, answers, now)
	l.Begin(epoch, wal.SyncSet{K: 1}, now)
}

// Begin sets the sync set of the epoch. Call it before the epoch's first record.
func (l *ReadLease) Begin(epoch wal.Epoch, sync wal.SyncSet, now Mono) {
	l.epoch, l.epochStart = epoch, now
	l.from, l.until, l.serving = 0, 0, false
	l.lease.Reset(sync)
	l.updateSpan(now)
}

// Acked records a voter's ack.
func (l *ReadLease) Acked(voter string, s Support, now Mono) {
	if s.Epoch != l.epoch || s.Sent < l.epochStart {
		return
	}
	if s.For == 0 {
		s.For = l.lease.o.Length
	}
	l.outstanding.Heard(voter, s.Of, s.Left, now)
	l.lease.Acked(voter, s.Sent, s.For)
	l.updateSpan(now)
}

// Owes records a voter's latest report of its promises to previous actives. The voter may be this
// node.
func (l *ReadLease) Owes(voter, of string, left, now Mono) {
	l.outstanding.Heard(voter, of, left, now)
	l.updateSpan(now)
}

// Terms sets whether a majority is required, which it is not in maintenance mode, and the sync sets
// in force. A nil sets leaves them unchanged.
func (l *ReadLease) Terms(majority bool, sets []wal.SyncSet, now Mono) {
	if majority && !l.lease.o.Majority {
		l.serving, l.until = false, 0 // reads may have been served without any voter's support
	}
	l.lease.SetMajority(majority)
	if sets != nil {
		l.lease.SetSync(sets...)
	}
	l.updateSpan(now)
}

// Away sets the voters that the lease excludes (Lease.SetAway). A returning voter may have
// supported another active in the meantime.
func (l *ReadLease) Away(names []string, now Mono) {
	for _, was := range l.lease.away {
		if !slices.Contains(names, was) {
			l.serving, l.until = false, 0
		}
	}
	l.lease.SetAway(names)
	l.updateSpan(now)
}

// Voters calls Lease.SetVoters and updates the span.
func (l *ReadLease) Voters(others []string, now Mono) {
	l.lease.SetVoters(others)
	l.updateSpan(now)
}

// Ask makes the lease also depend on a majority of each former set of voters.
func (l *ReadLease) Ask(former []VoterSet, now Mono) {
	l.lease.Ask(former)
	l.updateSpan(now)
}

// Older returns when the last lease of a previous active expires, according to the voters that have
// responded.
func (l *ReadLease) Older() Mono { return l.outstanding.Until() }

// Span returns the interval in which reads may be served if no further ack arrives. It is empty
// unless until is after from.
func (l *ReadLease) Span() (from, until Mono) { return l.from, l.until }

// Quorum returns the epoch of the lease, and the nodes whose support it needs.
func (l *ReadLease) Quorum() (wal.Epoch, LeaseQuorum) { return l.epoch, l.lease.Quorum() }

// updateSpan recomputes the span. The first span of an epoch starts after its voters' promises to
// previous actives expire; a node that was promoted manually without a lease learns of those
// promises only now. Later spans need not wait, because no voter of the first span has supported a
// previous active since.
func (l *ReadLease) updateSpan(now Mono) {
	if l.serving = l.serving || l.from <= now && now < l.until; !l.serving {
		l.from = l.outstanding.Until()
	}
	l.until = l.lease.Until()
}

// OutstandingLeases tracks how long previous actives may still serve reads (R14), based on each
// voter's latest report to the candidate. A later report can shorten the time, if the voter has
// learned that the previous active's process is gone.
//
// The zero value has no outstanding leases.
type OutstandingLeases struct {
	// Nodes that granted the epoch, which ended their own leases.
	granted map[string]bool
	byVoter map[string]outstandingLease // latest report of each voter
}

type outstandingLease struct {
	holder string // "" if there may be several
	until  Mono
}

// Fenced records the answers to candidate's fence of epoch. Earlier reports from other voters stay
// valid, because a retrying candidate may no longer reach them.
func (d *OutstandingLeases) Fenced(candidate string, epoch wal.Epoch, answers []Answer, now Mono) {
	for voter, w := range d.byVoter {
		if d.granted[w.holder] || w.until <= now {
			delete(d.byVoter, voter)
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

// Heard records voter's current result of Promise.Left.
func (d *OutstandingLeases) Heard(voter, of string, left, now Mono) {
	if d.byVoter == nil {
		d.byVoter = map[string]outstandingLease{}
	}
	d.byVoter[voter] = outstandingLease{of, now + left}
}

// Until returns when the last lease of a previous active expires, according to the voters that have
// responded.
func (d *OutstandingLeases) Until() (until Mono) {
	for _, w := range d.byVoter {
		if !d.granted[w.holder] {
			until = max(until, w.until)
		}
	}
	return until
}
