package membudget

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// This file gives [decide] its snapshots, and carries out its decisions.

var (
	// ErrExhausted means that the memory is not available, and that waiting will not provide it.
	ErrExhausted = errors.New("not enough memory")
	// ErrOversized is the [ErrExhausted] of a need that would not fit even if all others were idle.
	ErrOversized = fmt.Errorf("%w even when idle", ErrExhausted)
	// ErrLeft means that the client has left during the wait.
	ErrLeft = errors.New("the client has left")
)

// Need is the size to which a charge is to grow.
type Need struct {
	Bytes int
	// Later estimates how much more the account will ask for before it can free these bytes. It is
	// not charged, but requests are admitted only so far that they can get it one after the other.
	Later int
	// Answer says that another node holds memory until these bytes are granted. The requests of
	// this node may be waiting for that memory, so the last eighth is granted in their place.
	Answer bool
	// Forwarded says that the bytes are a request for another node. While others are under way, it
	// waits if input would take more than half of the memory. The rest is left for answers.
	Forwarded bool
}

type waiter struct {
	charge *Charge
	need   Need
	gone   <-chan struct{}
	waited time.Duration
	result chan error // capacity 1
}

// Await is like [Charge.TryGrow], but waits for the memory until gone is closed, which may be nil.
// Its error is [ErrExhausted], [ErrLeft] or that of ctx.
func (c *Charge) Await(ctx context.Context, gone <-chan struct{}, n Need) error {
	if c.missing(n.Bytes) <= 0 {
		return nil
	}
	b := c.account.b
	w := b.enqueue(c, gone, n)
	why := ErrLeft
	select {
	case err := <-w.result:
		return err
	case <-gone:
	case <-ctx.Done():
		why = ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.mu.waiters, w); i >= 0 {
		w.result <- why
		b.mu.waiters = slices.Delete(b.mu.waiters, i, i+1)
	}
	return <-w.result
}

func (b *Budget) enqueue(c *Charge, gone <-chan struct{}, n Need) *waiter {
	w := &waiter{charge: c, need: n, gone: gone, result: make(chan error, 1)}
	b.mu.Lock()
	defer b.mu.Unlock()
	t, wish := b.totalsLocked(), c.claimLocked(n)
	if v := t.judge(&wish); v != wait {
		w.result <- c.applyLocked(v, wish.more)
		return w
	}
	if len(b.mu.waiters) == 0 {
		b.mu.still = 0
	}
	b.mu.waits++
	b.mu.waiters = append(b.mu.waiters, w)
	b.startTicksLocked()
	b.endTurnLocked(c.account) // others may need it to finish, and to free what this one waits for
	b.decideLocked(nil)
	return w
}

func (b *Budget) endTurnLocked(a *Account) {
	if b.mu.turn == a {
		b.mu.turn = nil
	}
}

func (b *Budget) totalsLocked() totals {
	return totals{
		working: b.workingLocked(), connections: b.mu.parts[Connections], used: b.mu.used, input: b.mu.parts[Input],
		leaving: b.mu.leaving, lent: b.mu.lent, turn: b.mu.turn, forwarding: b.mu.forwarding > 0,
	}
}

func (c *Charge) claimLocked(n Need) claim {
	a := c.account
	return claim{
		account: a, has: c.bytes, more: c.missing(n.Bytes), later: int64(n.Later), request: c.part == Input,
		held: a.buffers() + a.parts[Records], input: a.parts[Input],
		answer: n.Answer, forwarded: n.Forwarded,
	}
}

// decideLocked is called after each change that may end a wait or call for an eviction. stalled is
// nil except in a tick.
func (b *Budget) decideLocked(stalled stalls) {
	s := snapshot{totals: b.totalsLocked(), still: b.mu.still, waiters: b.mu.claims[:0], holders: b.mu.holders[:0]}
	mayEvict := stalled != nil || !s.fits(-s.leaving, evictionMark)
	if len(b.mu.waiters) == 0 && !mayEvict {
		return
	}
	for _, w := range b.mu.waiters {
		c := w.charge.claimLocked(w.need)
		c.waited = w.waited
		select {
		case <-w.gone:
			c.left = true
		default:
		}
		s.waiters = append(s.waiters, c)
	}
	if mayEvict {
		for a := range b.mu.large {
			s.holders = append(s.holders, holder{
				account: a, held: a.buffers(), stalled: stalled[a],
				pushed: a.pushed.Load(), ahead: a.ahead.Load(),
			})
		}
	}
	d := decide(s)
	for _, v := range d.victims {
		b.evictLocked(v.account)
	}
	for i, v := range d.verdicts {
		if v == wait {
			continue
		}
		if i == 0 || v == grantException {
			b.mu.still = 0
		}
		w := b.mu.waiters[i]
		w.result <- w.charge.applyLocked(v, s.waiters[i].more)
		b.mu.waiters[i] = nil
	}
	b.mu.waiters = slices.DeleteFunc(b.mu.waiters, func(w *waiter) bool { return w == nil })
	clear(s.waiters)
	clear(s.holders)
	b.mu.claims, b.mu.holders = s.waiters, s.holders
}

// applyLocked carries out any verdict but wait.
func (c *Charge) applyLocked(v verdict, more int64) error {
	switch v {
	case dismiss:
		return ErrLeft
	case refuse:
		return ErrExhausted
	case refuseOversized:
		return ErrOversized
	case grantLoan:
		c.lendLocked(more)
	case grantTurn, grantException:
		if !c.account.closed {
			c.account.b.mu.turn = c.account
			c.hasTurn = true
		}
	default:
	}
	c.addLocked(more)
	return nil
}

func (b *Budget) evictLocked(a *Account) {
	delete(b.mu.large, a)
	a.evicted.Store(true)
	b.mu.leaving += a.buffers()
	b.mu.evictions++
	go a.consumer.Evict(a.buffers())
}

func (b *Budget) needsTicksLocked() bool {
	return len(b.mu.waiters) > 0 || (b.pressed.Load() && len(b.mu.large) > 0)
}

func (b *Budget) startTicksLocked() {
	if !b.mu.ticking && b.needsTicksLocked() {
		b.mu.ticking = true
		time.AfterFunc(tickInterval, b.tick)
	}
}

// tick runs once in each tickInterval while memory is short.
func (b *Budget) tick() {
	s := b.measureStalls()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.still += tickInterval
	for _, w := range b.mu.waiters {
		w.waited += tickInterval
		if w.charge.part == Input {
			delete(s, w.charge.account) // its client may read only after it has sent the request
		}
	}
	b.decideLocked(s)
	b.mu.ticking = b.needsTicksLocked()
	b.mu.stalls = nil
	if b.mu.ticking {
		b.mu.stalls = s
		time.AfterFunc(tickInterval, b.tick)
	}
}

// stalls says for how long accounts have stalled. It evicts only right after it was measured,
// because a consumer may resume at any time.
type stalls map[*Account]time.Duration

// measureStalls asks the large accounts whether they have stalled during the last tick. It does so
// without the lock, which consumers take while they hold their own.
func (b *Budget) measureStalls() stalls {
	b.mu.Lock()
	before := b.mu.stalls
	large := slices.Collect(maps.Keys(b.mu.large))
	b.mu.Unlock()
	now := stalls{}
	for _, a := range large {
		if a.consumer.Stalled() {
			now[a] = before[a] + tickInterval
		}
	}
	return now
}
