package writes

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/doze"
	"repld/internal/redis/backend"
	"repld/wal"
)

// answers holds submissions between their evaluation and their answer. It has a lock of its own, so that a script that keeps the sequencer's turn for seconds holds up neither the
// applier nor the answers to what was committed before it.
type answers struct {
	applied func() wal.LSN // what the state holds
	limit   int64          // bytes of records that may be in the log and not yet applied

	// Both change with mu held.
	finished atomic.Uint64 // the LSN up to which all are answered
	bytes    atomic.Int64  // of mu.flight

	mu struct {
		sync.Mutex
		waiting []waiter      // in LSN order
		flight  []inFlight    // submissions that are not applied, in LSN order
		room    chan struct{} // closed and forgotten when bytes falls to limit; nil if nobody waits
		sweeps  uint64        // clock of the waits: one each sweepEvery
	}
	done []waiter // scratch of finish; owned by the applier
}

// inFlight is what one submission wrote.
type inFlight struct {
	lsn   wal.LSN // its last record
	bytes int64
}

// waiter is a submission whose answer waits until lsn, the last record that it saw or wrote, is applied.
type waiter struct {
	lsn   wal.LSN
	since uint64 // sweep in which it began to wait
	done  func(wal.LSN, error)
}

// hold takes what a turn wrote, and who is to be answered for it, in LSN order. The applier did not wait for the turn's end, and will not come again for what it has
// passed: hold returns those who need not wait, for the caller to answer.
func (a *answers) hold(wrote inFlight, all []waiter) (ready []waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if uint64(wrote.lsn) > a.finished.Load() {
		a.mu.flight = append(a.mu.flight, wrote)
		a.bytes.Add(wrote.bytes)
	}
	for _, w := range all {
		if len(a.mu.waiting) > 0 || w.lsn > a.applied() {
			w.since = a.mu.sweeps
			a.mu.waiting = append(a.mu.waiting, w)
		} else {
			ready = append(ready, w)
		}
	}
	return ready
}

// finish answers the submissions up to lsn.
func (a *answers) finish(lsn wal.LSN) {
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
	a.roomLocked()
	a.mu.Unlock()
	tell(a.done, nil)
}

// begin begins an epoch. The log may have been cut since the last one here.
func (a *answers) begin() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.finished.Store(uint64(a.applied()))
}

// forget ends an epoch, and returns who waited.
func (a *answers) forget() (lost []waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	lost, a.mu.waiting, a.mu.flight = a.mu.waiting, nil, nil
	a.bytes.Store(0)
	a.roomLocked()
	return lost
}

// none reports whether nobody waits.
func (a *answers) none() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.mu.waiting) == 0
}

// sweepEvery is the resolution of the bound on a wait.
const sweepEvery = 100 * time.Millisecond

// sweep is Sequencer.Sweep.
func (a *answers) sweep(ctx context.Context, limit time.Duration, bell *doze.Bell) {
	t := bell.Ticker(sweepEvery, doze.Seldom)
	defer t.Stop()
	bound := uint64(limit/sweepEvery) + 1
	var late []waiter
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		a.mu.Lock()
		if a.mu.sweeps++; len(a.mu.waiting) > 0 {
			bell.Ring()
		}
		n := 0
		for n < len(a.mu.waiting) && a.mu.sweeps-a.mu.waiting[n].since > bound {
			n++
		}
		late = a.takeLocked(late, n)
		a.mu.Unlock()
		tell(late, backend.ErrUnknown)
	}
}

// takeLocked moves the first n waiters into buf.
func (a *answers) takeLocked(buf []waiter, n int) []waiter {
	buf = append(buf[:0], a.mu.waiting[:n]...)
	rest := copy(a.mu.waiting, a.mu.waiting[n:])
	clear(a.mu.waiting[rest:])
	a.mu.waiting = a.mu.waiting[:rest]
	return buf
}

// tell answers waiters and lets go of them. No lock is held.
func tell(list []waiter, err error) {
	for _, w := range list {
		w.done(w.lsn, err)
	}
	clear(list)
}

// hasRoom reports whether more may be written.
func (a *answers) hasRoom() bool { return a.bytes.Load() <= a.limit }

// room returns a channel that is closed once there is room, or the epoch has ended.
func (a *answers) room() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.room == nil {
		a.mu.room = make(chan struct{})
	}
	room := a.mu.room
	a.roomLocked()
	return room
}

// roomLocked tells those who wait that there is room again.
func (a *answers) roomLocked() {
	if a.mu.room != nil && a.hasRoom() {
		close(a.mu.room)
		a.mu.room = nil
	}
}
