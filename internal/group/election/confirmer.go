package election

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/wal"
)

// ConfirmerOptions connect a [Confirmer] to its group. Both functions must be cheap.
type ConfirmerOptions struct {
	// Serving reports whether the active answers clients. Call [Confirmer.FailAll] after it has
	// become false.
	Serving func() bool
	// Ask makes the voters confirm the tickets that are waiting.
	Ask func()
}

// Confirmer is the list of the requests that wait until other nodes have confirmed this active's
// epoch (R14); see [failover.Confirmations]. A request has no goroutine, timer or message of its
// own. The methods are safe for concurrent use, and none blocks.
type Confirmer struct {
	o ConfirmerOptions

	// Copies of what mu holds, for reads without the lock.
	needed       atomic.Bool   // the quorum is not empty
	confirmedLSN atomic.Uint64 // see [failover.Confirmations.ConfirmedLSN]

	// No other lock is taken under mu, and no callback runs.
	mu struct {
		sync.Mutex
		rule    failover.Confirmations
		waiting []confirmWaiter // in the order of their tickets
		sweeper *time.Timer     // nil while no sweep is due
	}
}

type confirmWaiter struct {
	ticket failover.Ticket
	left   time.Duration // until it fails, as of the last sweep
	done   func(confirmed bool)
}

// confirmSweep is the resolution of the waiters' time limits.
const confirmSweep = 100 * time.Millisecond

// NewConfirmer returns a Confirmer that needs nobody until a [Lease] gives it a quorum.
func NewConfirmer(o ConfirmerOptions) *Confirmer { return &Confirmer{o: o} }

// Needed reports whether a confirmation involves another node.
func (c *Confirmer) Needed() bool { return c.needed.Load() }

// HasAcked reports whether the quorum has acknowledged the log of this epoch up to lsn.
func (c *Confirmer) HasAcked(lsn wal.LSN) bool { return uint64(lsn) <= c.confirmedLSN.Load() }

// Confirm calls done once, with true if the quorum has accepted epoch since this call, and with
// false if that takes longer than limit or the node no longer serves. done must not block. It may
// be called before Confirm returns.
func (c *Confirmer) Confirm(epoch wal.Epoch, limit time.Duration, done func(confirmed bool)) {
	c.mu.Lock()
	// A later epoch of this node would not show that the request's own was the newest.
	valid := epoch == c.mu.rule.Epoch() && c.o.Serving()
	if !valid || !c.Needed() {
		c.mu.Unlock()
		done(valid)
		return
	}
	c.mu.waiting = append(c.mu.waiting, confirmWaiter{c.mu.rule.Issue(), limit, done})
	if c.mu.sweeper == nil {
		c.mu.sweeper = time.AfterFunc(confirmSweep, c.sweep)
	}
	c.mu.Unlock()
	c.o.Ask()
}

// LastWaiting returns the newest ticket that is waiting, or 0 if none is.
func (c *Confirmer) LastWaiting() failover.Ticket {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.waiting) == 0 {
		return 0
	}
	return c.mu.waiting[len(c.mu.waiting)-1].ticket
}

// RecordAnswer records that voter has supported epoch in its answer to a message that was sent
// after the ticket last had been issued.
func (c *Confirmer) RecordAnswer(voter string, epoch wal.Epoch, last failover.Ticket) {
	c.mu.Lock()
	c.mu.rule.Answered(voter, epoch, last)
	confirmed := c.takeConfirmedLocked()
	c.mu.Unlock()
	complete(confirmed, true)
}

// RecordStored records a standby's acknowledgement of the log. Call it before the commit rule gets
// it, so that a write that it commits need not ask again.
func (c *Confirmer) RecordStored(standby string, lsn wal.LSN) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.rule.Stored(standby, lsn)
	c.confirmedLSN.Store(uint64(c.mu.rule.ConfirmedLSN()))
}

// FailAll ends the wait of all requests.
func (c *Confirmer) FailAll() {
	c.mu.Lock()
	failed := c.takeLocked(len(c.mu.waiting))
	c.mu.Unlock()
	complete(failed, false)
}

// follow adopts the epoch and the quorum of the lease. The caller must call finish without a lock.
func (c *Confirmer) follow(epoch wal.Epoch, quorum failover.LeaseQuorum) (finish func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var failed []confirmWaiter
	if epoch != c.mu.rule.Epoch() {
		failed = c.takeLocked(len(c.mu.waiting))
	}
	c.mu.rule.Follow(epoch, quorum)
	c.needed.Store(len(quorum) > 0)
	c.confirmedLSN.Store(uint64(c.mu.rule.ConfirmedLSN()))
	confirmed := c.takeConfirmedLocked()
	return func() {
		complete(failed, false)
		complete(confirmed, true)
	}
}

// sweep fails the requests whose time is over. It runs only while requests arrive or wait.
func (c *Confirmer) sweep() {
	c.mu.Lock()
	var late []confirmWaiter
	kept := c.mu.waiting[:0]
	for _, w := range c.mu.waiting {
		if w.left -= confirmSweep; w.left < 0 {
			late = append(late, w)
		} else {
			kept = append(kept, w)
		}
	}
	clear(c.mu.waiting[len(kept):])
	c.mu.waiting = kept
	if len(kept) > 0 {
		c.mu.sweeper.Reset(confirmSweep)
	} else {
		c.mu.sweeper = nil
	}
	c.mu.Unlock()
	complete(late, false)
}

func (c *Confirmer) takeConfirmedLocked() []confirmWaiter {
	last := c.mu.rule.Confirmed()
	n := 0
	for n < len(c.mu.waiting) && c.mu.waiting[n].ticket <= last {
		n++
	}
	return c.takeLocked(n)
}

// takeLocked removes the first n waiters. The list does not use their memory again.
func (c *Confirmer) takeLocked(n int) []confirmWaiter {
	taken := c.mu.waiting[:n]
	c.mu.waiting = c.mu.waiting[n:]
	return taken
}

func complete(waiters []confirmWaiter, confirmed bool) {
	for _, w := range waiters {
		w.done(confirmed)
	}
	clear(waiters)
}
