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

// Lease is the active's lease for linearizable reads (R14). While it lives a read costs a look at the clock, no disk and no round trip.
type Lease struct {
	clock func() failover.Mono
	terms func() LeaseTerms // as they are now

	span atomic.Pointer[span] // of lease

	mu struct {
		sync.Mutex
		lease *failover.ReadLease
		moved chan struct{} // closed and forgotten when the span changed; made by wait
	}
}

// LeaseTerms are what failover.ReadLease.Away and Terms are told.
type LeaseTerms struct {
	Majority bool
	Voters   []string // all but this node; nil: as they were
	Away     []string
	Sets     []wal.SyncSet
}

// span is failover.ReadLease.Span.
type span struct{ from, until failover.Mono }

func NewLease(o failover.LeaseOptions, clock func() failover.Mono, terms func() LeaseTerms) *Lease {
	l := &Lease{clock: clock, terms: terms}
	l.mu.lease = failover.NewReadLease(o)
	l.span.Store(new(span))
	return l
}

// change has f change the lease, on today's terms.
func (l *Lease) change(f func(lease *failover.ReadLease, now failover.Mono)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.terms()
	if t.Voters != nil {
		l.mu.lease.Voters(t.Voters, l.clock())
	}
	l.mu.lease.Away(t.Away, l.clock())
	l.mu.lease.Terms(t.Majority, t.Sets, l.clock())
	f(l.mu.lease, l.clock())
	from, until := l.mu.lease.Span()
	l.span.Store(&span{from, until})
	if l.mu.moved != nil {
		close(l.mu.moved)
		l.mu.moved = nil
	}
}

// Fenced begins the epoch that answers granted to node: they know how long older actives may still read.
func (l *Lease) Fenced(epoch wal.Epoch, node string, answers []failover.Answer) {
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Fenced(epoch, node, answers, now) })
}

// Ask says who must know the terms of this active before it serves.
func (l *Lease) Ask(former []failover.Electorate) {
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Ask(former, now) })
}

// Begin names the sync set of the epoch, before its first record.
func (l *Lease) Begin(epoch wal.Epoch, sync wal.SyncSet) {
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Begin(epoch, sync, now) })
}

// Acked takes a voter's ack of a heartbeat that was sent at sent.
func (l *Lease) Acked(voter string, a heartbeat.Ack, sent failover.Mono) {
	if !a.Supports {
		return
	}
	s := failover.Support{Epoch: a.Epoch, Sent: sent, For: failover.Mono(a.For), Of: a.Of, Left: failover.Mono(a.Left)}
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Acked(voter, s, now) })
}

// Changed takes note of other terms: before anybody may be promoted by them (R6), and when older ones are over.
func (l *Lease) Changed() { l.change(func(*failover.ReadLease, failover.Mono) {}) }

// Live reports whether the lease lives now.
func (l *Lease) Live() bool {
	s, now := l.span.Load(), l.clock()
	return s.from <= now && now < s.until
}

// Until is when the lease ends as things are.
func (l *Lease) Until() failover.Mono { return l.span.Load().until }

// Wait waits, at most for limit, until the lease lives, or until ok says that this is no use any more.
func (l *Lease) Wait(ctx context.Context, limit time.Duration, ok func() bool) bool {
	return l.await(ctx, limit, l.Live, ok)
}

// Confirm is wait for a lease that was given by answers to heartbeats sent after now; ask has some sent.
func (l *Lease) Confirm(ctx context.Context, limit time.Duration, ok func() bool, ask func()) bool {
	now := l.clock()
	ask()
	return l.await(ctx, limit, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.Live() && l.mu.lease.Confirmed() > now
	}, ok)
}

// await waits, at most for limit, until the lease is such that done, or until ok says that this is no use any more.
func (l *Lease) await(ctx context.Context, limit time.Duration, done, ok func() bool) bool {
	deadline := time.NewTimer(limit)
	defer deadline.Stop()
	for {
		l.mu.Lock()
		if l.mu.moved == nil {
			l.mu.moved = make(chan struct{})
		}
		moved := l.mu.moved
		l.mu.Unlock()
		if done() {
			return true
		}
		look := time.NewTimer(limit / 10) // ok may change without us
		select {
		case <-moved:
		case <-look.C:
		case <-deadline.C:
			look.Stop()
			return false
		case <-ctx.Done():
			look.Stop()
			return false
		}
		look.Stop()
		if !ok() {
			return false
		}
	}
}

// Owes takes a voter's newest word on what it owes older actives.
func (l *Lease) Owes(voter, of string, left failover.Mono) {
	l.change(func(lease *failover.ReadLease, now failover.Mono) { lease.Owes(voter, of, left, now) })
}

// Older waits until no older active can answer reads any more, as far as the answers to the fence and the acks of this epoch show. Meanwhile it calls ask for newer ones: a process that
// died a moment ago is known to be gone soon, long before its lease ends.
func (l *Lease) Older(ctx context.Context, ask func()) error {
	for {
		l.mu.Lock()
		left := time.Duration(l.mu.lease.Older() - l.clock())
		l.mu.Unlock()
		if left <= 0 {
			return nil
		}
		t := time.NewTimer(min(left, TickEvery))
		select {
		case <-t.C:
			ask()
		case <-ctx.Done():
			t.Stop()
			return context.Cause(ctx)
		}
	}
}
