package failover

import (
	"math"
	"slices"

	"repld/wal"
)

// Mono is an instant or a duration in nanoseconds, on a monotonic clock that keeps running while
// the machine is suspended (CLOCK_BOOTTIME). Instants from different nodes are never compared.
type Mono int64

// Forever is an instant that is never reached.
const Forever Mono = math.MaxInt64

// Milliseconds returns the duration m in milliseconds.
func (m Mono) Milliseconds() int64 { return int64(m) / 1e6 }

// LeaseOptions configures a Lease.
type LeaseOptions struct {
	Voters []string // the other data nodes and witnesses
	// Majority makes the lease require a majority of all voters, counting the active. It is false
	// in manual mode, where only an operator promotes and so only the sync set matters.
	Majority bool
	Length   Mono // duration of a voter's promise on its own clock, unless it reports less
	Margin   Mono // subtracted from the lease to allow for clock drift
}

// LeaseMargin returns the part of a lease, one tenth, that the active leaves unused to allow for
// clock drift.
func LeaseMargin(lease Mono) Mono { return lease / 10 }

// MaxRoundTrip returns the time within which an answer must arrive to be of use for a lease. The
// lease counts from the time of sending, less one margin. A second margin must be left to serve in.
func MaxRoundTrip(lease Mono) Mono { return lease - 2*LeaseMargin(lease) }

// Lease tracks how long the active may serve linearizable reads (R14). A voter that acks a
// heartbeat promises that, for a duration of its choice, it will not let a new active start
// serving. The voter receives the heartbeat after it was sent, so the active may count that
// duration, less Margin, from the send time.
//
// The lease requires a majority of the voters and k members of the recorded sync set V. A node that
// is promoted without this node's grant has grants from |V| − k + 1 members of V (R5). At least one
// of those has acked, and reports how long the candidate must wait. With k = 0 such a promotion
// requires consent to data loss, and only the majority protects reads.
//
// Lease reads no clock and does no I/O.
type Lease struct {
	o            LeaseOptions
	sent         map[string]Mono // when the heartbeat of each voter's latest ack was sent
	ends         map[string]Mono // when the active must stop relying on that ack
	away         []string        // voters excluded from majorities
	syncs        []wal.SyncSet
	formerVoters []VoterSet // further required majorities; see Members.Asked
	until        Mono
}

// NewLease returns a lease without any acks.
func NewLease(o LeaseOptions) *Lease {
	l := &Lease{o: o}
	l.Reset()
	return l
}

// Reset starts the lease of a new epoch and discards all earlier acks.
func (l *Lease) Reset(syncs ...wal.SyncSet) {
	l.sent = map[string]Mono{}
	l.ends = map[string]Mono{}
	l.SetSync(syncs...)
}

// SetSync sets the sync sets whose acks are required: the current one and, during a change (R6),
// the next one.
func (l *Lease) SetSync(syncs ...wal.SyncSet) {
	l.syncs = syncs
	l.updateExpiry()
}

// Ask sets the former voter sets whose majorities are also required until they have the current
// membership settings (Members.Asked).
func (l *Lease) Ask(former []VoterSet) {
	l.formerVoters = former
	l.updateExpiry()
}

// Acked records that voter has acked the heartbeat sent at the given time, with a promise that
// lasts for length. The length may be less than LeaseOptions.Length during a rolling configuration
// change.
func (l *Lease) Acked(voter string, sent, length Mono) {
	if old, ok := l.sent[voter]; ok && old >= sent {
		return
	}
	l.sent[voter] = sent
	l.ends[voter] = sent + min(length, l.o.Length) - l.o.Margin
	l.updateExpiry()
}

// Until returns when the lease expires. It returns Forever if no acks are required, and 0 if too
// few voters have acked.
func (l *Lease) Until() Mono { return l.until }

func (l *Lease) updateExpiry() { l.until = reachedBy(l.Quorum(), l.ends, Forever) }

// Quorum returns the nodes whose acks the lease needs. Voters that are away are excluded from the
// majorities.
func (l *Lease) Quorum() (q LeaseQuorum) {
	voters := l.formerVoters
	if l.o.Majority {
		voters = append([]VoterSet{{Others: l.o.Voters, Self: true}}, voters...)
	}
	for _, set := range voters {
		set.Others = without(set.Others, l.away)
		q = q.with(set.Others, set.acksNeeded())
	}
	for _, v := range l.syncs {
		q = q.with(v.Members, v.K)
	}
	return q
}

// SetMajority updates LeaseOptions.Majority. Maintenance mode turns it off.
func (l *Lease) SetMajority(on bool) {
	if l.o.Majority != on {
		l.o.Majority = on
		l.updateExpiry()
	}
}

// SetVoters updates LeaseOptions.Voters after a membership change.
func (l *Lease) SetVoters(others []string) {
	if !slices.Equal(l.o.Voters, others) {
		l.o.Voters = others
		l.updateExpiry()
	}
}

// SetAway sets the voters that an operator has declared lost and that have not returned. They take
// no part in elections.
func (l *Lease) SetAway(names []string) {
	if !slices.Equal(l.away, names) {
		l.away = names
		l.updateExpiry()
	}
}

// Promise is the voter's side of a lease (R14). It tracks which active the voter supports, and how
// much longer a previous active may serve reads. The caller must call Heard only for an epoch that
// the fence accepts, and must hold one lock across that check and the call.
type Promise struct {
	Length Mono // lease duration

	epoch  wal.Epoch
	holder string
	until  Mono // when the promise to holder expires
	// old is the previous active that still holds a promise, or "" if there may be several.
	old      string
	oldUntil Mono

	gone map[string]bool // nodes whose process is known to be gone
}

// Start must be called when the process starts. Promises are not persisted, so Start assumes a
// fresh promise to the current holder and to every earlier one. The node may have granted the
// current epoch, to itself or to another node, just before it crashed.
func (p *Promise) Start(holder string, epoch wal.Epoch, now Mono) {
	p.holder, p.epoch, p.until = holder, epoch, now+p.Length
	p.old, p.oldUntil = "", p.until
}

// Heard records a heartbeat from the active of epoch and reports whether it may be acked. A late
// heartbeat from a process that is known to be dead is not acked, because the next active would
// have to wait for a lease that no node holds.
func (p *Promise) Heard(holder string, epoch wal.Epoch, now Mono) bool {
	if p.gone[holder] {
		return false
	}
	if epoch < p.epoch {
		return true
	}
	if epoch > p.epoch && p.until > now {
		if p.old = p.holder; p.oldUntil > now {
			p.old = ""
		}
		p.oldUntil = max(p.oldUntil, p.until)
	}
	p.holder, p.epoch, p.until = holder, epoch, now+p.Length
	return true
}

// Dead records that holder's process is proven to be gone and so no longer serves reads.
func (p *Promise) Dead(holder string) {
	if p.gone == nil {
		p.gone = map[string]bool{}
	}
	p.gone[holder] = true
	if p.holder == holder {
		p.until = 0
	}
	if p.old == holder {
		p.oldUntil = 0
	}
}

// Gone reports whether node's process is known to be gone.
func (p *Promise) Gone(node string) bool { return p.gone[node] }

// Alive records that node is running again.
func (p *Promise) Alive(node string) { delete(p.gone, node) }

// Left returns how much longer this voter's promise lets an active of a lower epoch serve reads,
// and the name of that active, or "" if there may be several.
func (p *Promise) Left(epoch wal.Epoch, now Mono) (holder string, left Mono) {
	if p.epoch >= epoch {
		return p.old, max(0, p.oldUntil-now)
	}
	if p.oldUntil > now {
		return "", max(p.until, p.oldUntil) - now
	}
	return p.holder, max(0, p.until-now)
}
