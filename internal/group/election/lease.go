package election

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/group/heartbeat"
	"repld/wal"
)

// Lease is the active's lease (R14). Checking it needs only a clock, with no disk access or round
// trip. It keeps the epoch and the quorum of its [Confirmer] up to date.
type Lease struct {
	clock     func() failover.Mono
	settings  func() LeaseSettings // returns the current settings
	confirmer *Confirmer

	span    atomic.Pointer[leaseSpan] // copy of mu.lease.Span for lock-free reads
	waiters atomic.Int32

	mu struct {
		sync.Mutex
		lease *failover.ReadLease
		moved chan struct{} // created by await; closed and cleared when the span changes
	}
}

// LeaseSettings hold the arguments for the Voters, Away and Terms methods of failover.ReadLease.
type LeaseSettings struct {
	Majority bool
	Voters   []string // excludes this node; nil: unchanged
	Away     []string
	Sets     []wal.SyncSet
}

// leaseSpan is the validity period returned by failover.ReadLease.Span.
type leaseSpan struct{ from, until failover.Mono }

// NewLease returns the lease of a node that has not been active yet.
func NewLease(
	o failover.LeaseOptions, clock func() failover.Mono, settings func() LeaseSettings, confirmer *Confirmer,
) *Lease {
	l := &Lease{clock: clock, settings: settings, confirmer: confirmer}
	l.mu.lease = failover.NewReadLease(o)
	l.span.Store(new(leaseSpan))
	return l
}

// change applies the current settings to the lease, calls f, and publishes the new span.
func (l *Lease) change(f func(lease *failover.ReadLease, now failover.Mono)) {
	l.mu.Lock()
	t := l.settings()
	if t.Voters != nil {
		l.mu.lease.Voters(t.Voters, l.clock())
	}
	l.mu.lease.Away(t.Away, l.clock())
	l.mu.lease.Terms(t.Majority, t.Sets, l.clock())
	f(l.mu.lease, l.clock())
	from, until := l.mu.lease.Span()
	l.span.Store(&leaseSpan{from, until})
	if l.mu.moved != nil {
		close(l.mu.moved)
		l.mu.moved = nil
	}
	finish := l.confirmer.follow(l.mu.lease.Quorum())
	l.mu.Unlock()
	finish()
}

// OnEpochGranted starts the epoch that answers granted to node. The answers report how long earlier
// actives may still serve reads.
func (l *Lease) OnEpochGranted(epoch wal.Epoch, node string, answers []failover.Answer) {
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Fenced(epoch, node, answers, now) })
}

// RequireFormerVoters sets the former voter sets that must learn this active's settings before it
// serves.
func (l *Lease) RequireFormerVoters(former []failover.VoterSet) {
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Ask(former, now) })
}

// BeginEpoch sets the sync set of the epoch. It is called before the epoch's first record.
func (l *Lease) BeginEpoch(epoch wal.Epoch, sync wal.SyncSet) {
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Begin(epoch, sync, now) })
}

// RecordAck records a voter's ack of a heartbeat that was sent at sent.
func (l *Lease) RecordAck(voter string, a heartbeat.Ack, sent failover.Mono) {
	if !a.Supports {
		return
	}
	s := failover.Support{Epoch: a.Epoch, Sent: sent, For: failover.Mono(a.For), Of: a.Of, Left: failover.Mono(a.Left)}
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Acked(voter, s, now) })
}

// ReloadSettings applies changed settings. Call it before any node can be promoted under new
// settings (R6), and again when the old ones no longer apply.
func (l *Lease) ReloadSettings() { l.change(func(*failover.ReadLease, failover.Mono) {}) }

// Live reports whether the lease is valid now.
func (l *Lease) Live() bool {
	s, now := l.span.Load(), l.clock()
	return s.from <= now && now < s.until
}

// ExpiresAt returns when the lease expires unless it is renewed.
func (l *Lease) ExpiresAt() failover.Mono { return l.span.Load().until }

// Awaited reports whether a caller is waiting for the lease or for a confirmation.
func (l *Lease) Awaited() bool { return l.waiters.Load() > 0 || l.confirmer.LastWaiting() != 0 }

// Wait waits up to limit for a valid lease and reports whether it got one. It stops early if ok
// returns false.
func (l *Lease) Wait(ctx context.Context, limit time.Duration, ok func() bool) bool {
	l.waiters.Add(1)
	defer l.waiters.Add(-1)
	deadline := time.NewTimer(limit)
	defer deadline.Stop()
	for {
		l.mu.Lock()
		if l.mu.moved == nil {
			l.mu.moved = make(chan struct{})
		}
		moved := l.mu.moved
		l.mu.Unlock()
		if l.Live() {
			return true
		}
		poll := time.NewTimer(limit / 10) // ok can change without a notification
		select {
		case <-moved:
		case <-poll.C:
		case <-deadline.C:
			poll.Stop()
			return false
		case <-ctx.Done():
			poll.Stop()
			return false
		}
		poll.Stop()
		if !ok() {
			return false
		}
	}
}

// RecordOutstanding records how much longer a voter's lease to the earlier active named by of
// remains valid.
func (l *Lease) RecordOutstanding(voter, of string, left failover.Mono) {
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Owes(voter, of, left, now) })
}

// WaitForOlder waits until no earlier active can serve reads, according to the fence replies and
// the acks of this epoch. Meanwhile it calls ask to get newer acks, because a dead process is often
// detected long before its lease expires.
func (l *Lease) WaitForOlder(ctx context.Context, ask func()) error {
	for {
		l.mu.Lock()
		left := time.Duration(l.mu.lease.Older() - l.clock())
		l.mu.Unlock()
		if left <= 0 {
			return nil
		}
		t := time.NewTimer(min(left, TickInterval))
		select {
		case <-t.C:
			ask()
		case <-ctx.Done():
			t.Stop()
			return context.Cause(ctx)
		}
	}
}
