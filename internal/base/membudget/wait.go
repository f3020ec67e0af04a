package membudget

import (
	"context"
	"errors"
	"slices"
	"time"
)

// ErrExhausted means that the memory is not available, and that waiting will not provide it.
var ErrExhausted = errors.New("not enough memory")

const (
	// turnLength is how long the oldest waiter respects the turn of another account.
	turnLength = time.Second
	// patience is how long it waits before others are evicted, and maxWait before it is refused.
	patience = 5 * turnLength
	maxWait  = 3 * patience
)

type waiter struct {
	charge *Charge
	more   int64
	oldest time.Duration // for how long no waiter has been ahead of it
	result chan error    // capacity 1
}

// Await is like [Charge.TryGrow], but waits for the memory. Its error is [ErrExhausted] or that of
// ctx.
func (c *Charge) Await(ctx context.Context, n int) error {
	more := c.missing(n)
	if more <= 0 {
		return nil
	}
	b := c.account.b
	w := &waiter{charge: c, more: more, result: make(chan error, 1)}
	b.enqueue(w)
	select {
	case err := <-w.result:
		return err
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.mu.waiters, w); i >= 0 {
		b.answerLocked(i, ctx.Err())
	}
	return <-w.result
}

func (b *Budget) enqueue(w *waiter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := w.charge.account
	switch {
	case b.grantLocked(w.charge, w.more):
		w.result <- nil
	case b.mu.parts[Connections]+a.buffers()+a.parts[Records]+w.more > b.markLocked(grantMark):
		w.result <- ErrExhausted // even if all others were idle
	default:
		b.mu.waits++
		b.mu.waiters = append(b.mu.waiters, w)
		b.startTicksLocked()
		b.endTurnLocked(a) // others may need it to finish, and to free what this one waits for
		b.wakeLocked()
	}
}

func (b *Budget) fitsLocked(more int64) bool { return b.mu.used+more <= b.markLocked(grantMark) }

// loanLimitLocked returns how much small charges together may grow under pressure without the turn,
// so that a pipeline does not wait for every large transfer ahead of it.
func (b *Budget) loanLimitLocked() int64 { return b.workingLocked() / 16 }

// grantLocked adds more to c if it fits and needs no turn that another account has.
func (b *Budget) grantLocked(c *Charge, more int64) bool {
	switch {
	case c.account.closed || b.mu.used+more <= b.markLocked(pressureMark):
	case !b.fitsLocked(more):
		return false
	case c.bytes+more <= b.loanLimitLocked()/8 && b.mu.lent < b.loanLimitLocked():
		c.lendLocked(more)
	case b.mu.turn == nil:
		b.mu.turn = c.account
		c.hasTurn = true
	case b.mu.turn != c.account:
		return false
	}
	c.addLocked(more)
	return true
}

func (b *Budget) endTurnLocked(a *Account) {
	if b.mu.turn == a {
		b.mu.turn = nil
	}
}

// wakeLocked grants what can be granted, to the oldest waiters first.
func (b *Budget) wakeLocked() {
	for i := 0; i < len(b.mu.waiters) && (b.mu.turn == nil || !b.pressed.Load() || b.mu.lent < b.loanLimitLocked()); {
		if w := b.mu.waiters[i]; b.grantLocked(w.charge, w.more) {
			b.answerLocked(i, nil)
		} else {
			i++
		}
	}
}

func (b *Budget) answerLocked(i int, err error) {
	b.mu.waiters[i].result <- err
	b.mu.waiters = slices.Delete(b.mu.waiters, i, i+1)
}

func (b *Budget) needsTicksLocked() bool {
	return len(b.mu.waiters) > 0 || (b.pressed.Load() && len(b.mu.large) > 0)
}

func (b *Budget) startTicksLocked() {
	if !b.mu.ticking && b.needsTicksLocked() {
		b.mu.ticking = true
		time.AfterFunc(turnLength, func() { b.tick(nil) })
	}
}

// tick runs once in each turnLength while memory is short.
func (b *Budget) tick(before stalls) {
	s := b.measureStalls(before)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.evictLocked(b.markLocked(evictionMark), s)
	if len(b.mu.waiters) > 0 {
		b.helpOldestLocked(s)
	}
	b.mu.ticking = b.needsTicksLocked()
	if b.mu.ticking {
		time.AfterFunc(turnLength, func() { b.tick(s) })
	}
}

// helpOldestLocked makes sure that each wait ends.
func (b *Budget) helpOldestLocked(s stalls) {
	w := b.mu.waiters[0]
	w.oldest += turnLength
	switch {
	case w.oldest == turnLength: // it may have just become the oldest
	case b.fitsLocked(w.more):
		b.mu.turn = nil
		b.wakeLocked()
	case w.oldest >= maxWait:
		b.answerLocked(0, ErrExhausted)
	case w.oldest >= patience && b.outranksVictimLocked(w, s):
		b.evictLocked(min(b.markLocked(grantMark)-w.more, b.markLocked(scarceMark)), s)
	}
}

// outranksVictimLocked reports whether others are evicted for w: it wants little, or less than the
// first victim has.
func (b *Budget) outranksVictimLocked(w *waiter, s stalls) bool {
	victim, ok := b.victimLocked(s)
	wanted := w.charge.account.buffers() + w.more
	return ok && wanted < max(victim.held, b.workingLocked()/16)
}
