package writes

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/quiesce"
	"repld/wal"
)

// replyQueue holds submissions between their evaluation and their reply. It has its own lock, so
// that a script that holds the sequencer's lock for seconds delays neither the applier nor the
// replies to earlier writes.
type replyQueue struct {
	applied   func() wal.LSN // returns the applied LSN
	limit     int64          // bytes of records that may be in the log and not yet applied
	confirmer Confirmer      // nil: no submission waits for a confirmation

	unanswered atomic.Int64 // waiters that are in the queue, or wait for a confirmation

	// These two fields are written with mu held.
	finished atomic.Uint64 // all submissions up to this LSN have their reply
	bytes    atomic.Int64  // total size of mu.flight

	mu struct {
		sync.Mutex
		waiting []waiter        // in LSN order, except for the ends of waits
		flight  []inflightWrite // submissions that are not applied, in LSN order
		// Closed and cleared when bytes falls to limit; nil without waiters.
		capacityChan chan struct{}
		sweeps       uint64 // timeout clock; advances once per sweepInterval
	}
	done []waiter // scratch buffer of finish; owned by the applier
}

// inflightWrite describes the records that one submission wrote.
type inflightWrite struct {
	lsn   wal.LSN // its last record
	bytes int64
}

// waiter is a submission whose reply waits until lsn, the last record that it read or wrote, is
// applied.
type waiter struct {
	lsn    wal.LSN
	since  uint64 // value of sweeps when the wait began
	done   func(wal.LSN, error)
	epoch  wal.Epoch
	ended  error // why a blocked command has stopped waiting; nil for all others
	client bool  // its reply goes to a client
	wrote  bool  // it has appended a record itself
}

// enqueue adds the records and the waiters of one evaluation, in LSN order. The applier runs
// concurrently and may already have passed their LSNs, in which case it will not revisit them.
// enqueue returns such waiters, and the caller must answer them. A record that is merely applied
// does not count as passed, because its events and invalidations may still be unsent.
func (a *replyQueue) enqueue(wrote inflightWrite, all []waiter) (ready []waiter) {
	a.unanswered.Add(int64(len(all)))
	a.mu.Lock()
	defer a.mu.Unlock()
	if uint64(wrote.lsn) > a.finished.Load() {
		a.mu.flight = append(a.mu.flight, wrote)
		a.bytes.Add(wrote.bytes)
	}
	for _, w := range all {
		// The end of a wait is not held up by later writes.
		behindOthers := len(a.mu.waiting) > 0 && w.ended == nil
		if behindOthers || uint64(w.lsn) > a.finished.Load() {
			w.since = a.mu.sweeps
			a.mu.waiting = append(a.mu.waiting, w)
		} else {
			ready = append(ready, w)
		}
	}
	return ready
}

// replyUpTo replies to the submissions up to lsn.
func (a *replyQueue) replyUpTo(lsn wal.LSN) {
	a.mu.Lock()
	a.finished.Store(uint64(lsn))
	n := 0
	for n < len(a.mu.waiting) && a.mu.waiting[n].lsn <= lsn {
		n++
	}
	a.done = a.takeLocked(a.done, n)
	f := 0
	for ; f < len(a.mu.flight) && a.mu.flight[f].lsn <= lsn; f++ {
		a.bytes.Add(-a.mu.flight[f].bytes)
	}
	a.mu.flight = append(a.mu.flight[:0], a.mu.flight[f:]...)
	a.signalCapacityLocked()
	a.mu.Unlock()
	a.answer(a.done)
}

// beginEpoch starts an epoch. The log may have been truncated since this node's previous one.
func (a *replyQueue) beginEpoch() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.finished.Store(uint64(a.applied()))
}

// endEpoch ends an epoch and returns the remaining waiters.
func (a *replyQueue) endEpoch() (lost []waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	lost, a.mu.waiting, a.mu.flight = a.mu.waiting, nil, nil
	a.bytes.Store(0)
	a.signalCapacityLocked()
	return lost
}

// empty reports whether all waiters have their reply.
func (a *replyQueue) empty() bool { return a.unanswered.Load() == 0 }

// sweepInterval is the resolution of the commit timeout.
const sweepInterval = 100 * time.Millisecond

// timeOutWaiters implements Sequencer.TimeOutWaiters.
func (a *replyQueue) timeOutWaiters(ctx context.Context, limit time.Duration, quiescence *quiesce.Signal) {
	t := quiescence.Ticker(sweepInterval, quiesce.Interval)
	defer t.Stop()
	bound := uint64(limit/sweepInterval) + 1
	var late []waiter
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		a.mu.Lock()
		if a.mu.sweeps++; len(a.mu.waiting) > 0 {
			quiescence.Wake()
		}
		n := 0
		for n < len(a.mu.waiting) && a.mu.sweeps-a.mu.waiting[n].since > bound {
			n++
		}
		late = a.takeLocked(late, n)
		a.mu.Unlock()
		a.fail(late)
	}
}

// takeLocked moves the first n waiters into buf.
func (a *replyQueue) takeLocked(buf []waiter, n int) []waiter {
	buf = append(buf[:0], a.mu.waiting[:n]...)
	rest := copy(a.mu.waiting, a.mu.waiting[n:])
	clear(a.mu.waiting[rest:])
	a.mu.waiting = a.mu.waiting[:rest]
	return buf
}

// hasCapacity reports whether more may be written.
func (a *replyQueue) hasCapacity() bool { return a.bytes.Load() <= a.limit }

// capacityChan returns a channel that is closed when there is capacity or the epoch has ended.
func (a *replyQueue) capacityChan() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.capacityChan == nil {
		a.mu.capacityChan = make(chan struct{})
	}
	room := a.mu.capacityChan
	a.signalCapacityLocked()
	return room
}

// signalCapacityLocked wakes the submissions that wait for capacity, if there is any.
func (a *replyQueue) signalCapacityLocked() {
	if a.mu.capacityChan != nil && a.hasCapacity() {
		close(a.mu.capacityChan)
		a.mu.capacityChan = nil
	}
}
