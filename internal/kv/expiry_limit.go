package kv

import "time"

// expiryLimit is a time, in unix milliseconds, that the expiry clock does not pass while valid
// returns true.
type expiryLimit struct {
	at    int64
	valid func() bool
}

// LimitExpiry returns a time, in unix milliseconds, that is at least ahead after now. No client has
// seen a later expiry time pass, or will until valid returns false, even if the wall clock steps.
// valid must not block.
func (s *Store) LimitExpiry(now time.Time, ahead time.Duration, valid func() bool) int64 {
	c := &s.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropEndedLimitsLocked()
	c.advanceLocked(now.UnixMilli()) // it may have to follow a step back
	at := max(now.UnixMilli(), c.latest.Load()) + ahead.Milliseconds()
	c.limits = append(c.limits, expiryLimit{at, valid})
	return at
}

// WithinExpiryLimits returns now, or the earliest valid result of LimitExpiry before it.
func (s *Store) WithinExpiryLimits(now time.Time) time.Time {
	s.clock.mu.Lock()
	defer s.clock.mu.Unlock()
	return time.UnixMilli(s.clock.limitLocked(now.UnixMilli()))
}

func (c *expiryClock) dropEndedLimitsLocked() {
	for len(c.limits) > 0 && !c.limits[0].valid() {
		c.limits = c.limits[1:]
	}
}

// limitLocked returns now, or the earliest valid limit before it.
func (c *expiryClock) limitLocked(now int64) int64 {
	if len(c.limits) > 0 && c.limits[0].at < now {
		c.dropEndedLimitsLocked()
	}
	for _, l := range c.limits {
		if l.at < now && l.valid() {
			now = l.at
		}
	}
	return now
}
