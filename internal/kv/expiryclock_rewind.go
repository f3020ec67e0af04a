package kv

import "time"

// ExpiryKeeper describes the job that takes the active's expiry clock through a backward step of
// the agreed time (R19). The clock pauses, the job deletes all that has expired by it, and
// then moves it back. A key that was read as expired thus does not return. See [waitsOutStep]
// for the limit.
type ExpiryKeeper struct {
	Now     func() time.Time // returns the agreed time
	Deletes func() bool      // reports whether this node deletes expired keys; it must not block
}

// KeepExpiryClock sets the keeper for as long as it deletes. A later time that this node has used
// before, as a standby or during an import, is dropped: it must not delete anything.
func (q *Evaluator) KeepExpiryClock(k *ExpiryKeeper) {
	switch c := &q.s.clock; {
	case !k.Deletes():
		c.keeper.Store(nil)
	case c.keeper.Load() == nil:
		c.rewind(k, c.latest.Load())
		c.keeper.Store(k)
	}
}

// ExpiredUpTo returns the latest time by which a client of the active may have seen keys expire. It
// returns the zero time if no keeper deletes them, or after a step that is not waited out.
func (s *Store) ExpiredUpTo() time.Time {
	k, latest := s.clock.keeper.Load(), s.clock.latest.Load()
	if k == nil || !k.Deletes() || !waitsOutStep(latest-k.Now().UnixMilli(), true) {
		return time.Time{}
	}
	return time.UnixMilli(latest)
}

func (c *expiryClock) isKept() bool {
	k := c.keeper.Load()
	return k != nil && k.Deletes()
}

// HasExpiredBy reports whether a key or field that has expired at t may remain once the records in
// flight are applied.
func (q *Evaluator) HasExpiredBy(t time.Time) bool {
	return min(q.Backlog(WorkKeys).Due, q.Backlog(WorkFields).Due) <= t.UnixMilli()
}

// RewindExpiryClock moves the clock to the agreed time, if it still stands at from. HasExpiredBy
// must have returned false for that time, and the records then in flight must have been applied.
func (q *Evaluator) RewindExpiryClock(from time.Time) {
	if k := q.s.clock.keeper.Load(); k != nil && !q.HasExpiredBy(from) {
		q.s.clock.rewind(k, from.UnixMilli())
	}
}

func (c *expiryClock) rewind(k *ExpiryKeeper, from int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rewindLocked(k.Now, from)
}

func (c *expiryClock) rewindLocked(read func() time.Time, from int64) {
	if now := read().UnixMilli(); now < from && c.latest.CompareAndSwap(from, now) {
		c.reread = read
	}
}
