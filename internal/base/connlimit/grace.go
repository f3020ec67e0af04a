package connlimit

import "time"

// gracePeriod decides how long a full [Limiter] waits for an idle connection before it evicts it.
//
// With a fixed period, silent connections would pass at only Max per period, and a valid one behind
// thousands of them would be locked out. The period therefore shrinks by half of the time that was
// spent waiting for connections that never authenticated. Those waits add up to at most two full
// periods, however many connections there are, and whether they are evicted or leave by themselves.
// A burst of valid connections does not shrink it.
type gracePeriod struct {
	full         time.Duration
	wasted       time.Duration // sum of the waits in vain
	waitingSince time.Time     // zero if there is no wait
	lastNeeded   time.Time     // when the full period last stood in the way of a new connection
}

// beginWait returns the rest of the period of a connection whose slot is needed. If that is
// positive, a wait begins or continues.
func (p *gracePeriod) beginWait(idleSince time.Time) time.Duration {
	now := time.Now()
	if now.Sub(p.lastNeeded) > 2*p.full { // any flood is over
		*p = gracePeriod{full: p.full}
	}
	idle := now.Sub(idleSince)
	if idle < p.full {
		p.lastNeeded = now
	}
	rest := p.full - p.wasted/2 - idle
	if rest > 0 && p.waitingSince.IsZero() {
		p.waitingSince = now
	}
	return rest
}

// endWait ends the wait, if there is one, without shrinking the period.
func (p *gracePeriod) endWait() { p.waitingSince = time.Time{} }

// endWaitInVain is called when a connection leaves unauthenticated.
func (p *gracePeriod) endWaitInVain() {
	if !p.waitingSince.IsZero() {
		p.wasted += time.Since(p.waitingSince)
	}
	p.endWait()
}
