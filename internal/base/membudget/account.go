package membudget

import "sync/atomic"

// Account is the memory of one consumer. It is safe for concurrent use.
type Account struct {
	b        *Budget
	consumer Consumer
	pushed   atomic.Int64
	ahead    atomic.Bool
	evicted  atomic.Bool

	// Guarded by Budget.mu.
	parts  [partCount]int64
	lent   int64 // its part of what the budget has lent
	closed bool
}

// Consumer is the owner of an account that can be evicted. Other goroutines call its methods.
type Consumer interface {
	// Stalled reports whether the consumer has waited for its client in vain since the last call.
	Stalled() bool
	// Evict must make the consumer free its input and output, which are held bytes. It is called
	// once, and may block.
	Evict(held int64)
}

// Open returns an empty account. If c is nil, the account is never evicted.
func (b *Budget) Open(c Consumer) *Account {
	if b == nil {
		return nil
	}
	return &Account{b: b, consumer: c}
}

// Budget returns the budget of the account.
func (a *Account) Budget() *Budget {
	if a == nil {
		return nil
	}
	return a.b
}

// Evicted reports whether the account has been evicted.
func (a *Account) Evicted() bool { return a != nil && a.evicted.Load() }

// SetPushed records that n bytes of the output were queued without backpressure.
func (a *Account) SetPushed(n int) {
	if a != nil {
		a.pushed.Store(int64(n))
	}
}

// SetAhead records whether the output has replies that were queued while the client seemed to read
// nothing.
func (a *Account) SetAhead(ahead bool) {
	if a != nil {
		a.ahead.Store(ahead)
	}
}

// Close returns all charges of the account. Later changes of them have no effect.
func (a *Account) Close() {
	if a == nil {
		return
	}
	b := a.b
	b.mu.Lock()
	defer b.mu.Unlock()
	for p, n := range a.parts {
		b.addLocked(a, Part(p), -n)
	}
	a.closed = true
	b.mu.lent -= a.lent
	a.lent = 0
	b.endTurnLocked(a)
	b.decideLocked(nil)
}

// buffers returns the bytes that an eviction would free.
func (a *Account) buffers() int64 { return a.parts[Input] + a.parts[Output] }

// MayRunAhead reports whether more replies may be queued for a client that has unread ones, and may
// read only after it has sent everything. Scarce memory goes only to a minor account, or to one
// that has stalled and can therefore be evicted.
func (a *Account) MayRunAhead() bool {
	if a == nil {
		return true
	}
	b := a.b
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.mu.used <= b.markLocked(scarceMark):
		return true
	case b.mu.used > b.markLocked(evictionMark):
		return false
	}
	// One tick early, so that the client can finish sending before it is evicted.
	return b.mu.stalls[a] >= maxStall-tickInterval || a.isMinorLocked()
}

// isMinorLocked reports whether the account has too little input and output to be evicted, or
// another has more than sixteen times as much.
func (a *Account) isMinorLocked() bool {
	for other := range a.b.mu.large {
		if other.buffers() > 16*a.buffers() {
			return true
		}
	}
	return a.buffers() < minEvicted
}

// Unit is the size in bytes to which charges are rounded down.
const Unit = 8 << 10

// Charge is the size of one thing that an account holds. One goroutine at a time may use it.
type Charge struct {
	account *Account
	bytes   int64
	lent    int64 // its part of what its account was lent
	part    Part
	hasTurn bool // it has taken the turn for its account
}

// NewCharge returns a charge of 0 bytes.
func (a *Account) NewCharge(p Part) Charge { return Charge{account: a, part: p} }

// Bytes returns the size of the charge.
func (c *Charge) Bytes() int { return int(c.bytes) }

// Account returns the account of the charge.
func (c *Charge) Account() *Account { return c.account }

// TakeOver moves the bytes of another charge of the same account and part to c. Memory that changes
// its owner in this way never counts twice or as free.
func (c *Charge) TakeOver(from *Charge) {
	c.bytes += from.bytes
	from.bytes = 0
}

// Give moves n bytes, rounded down to a [Unit], to a charge of the same account and any part. c
// keeps its turn.
func (c *Charge) Give(to *Charge, n int) {
	moved := min(int64(n)&^(Unit-1), c.bytes)
	if moved == 0 {
		return
	}
	b := c.account.b
	b.mu.Lock()
	defer b.mu.Unlock()
	c.addLocked(-moved)
	to.addLocked(moved)
}

// missing returns what the charge lacks to have n bytes.
func (c *Charge) missing(n int) int64 {
	if c.account == nil {
		return 0
	}
	return int64(n)&^(Unit-1) - c.bytes
}

// Set records that n bytes are held, whether they fit or not, and ends the turn that the charge has
// taken. It does not block.
func (c *Charge) Set(n int) {
	if more := c.missing(n); more != 0 || c.hasTurn || c.lent > 0 {
		c.add(more)
	}
}

func (c *Charge) add(more int64) {
	b := c.account.b
	b.mu.Lock()
	defer b.mu.Unlock()
	c.addLocked(more)
	c.lendLocked(-c.lent)
	if c.hasTurn {
		c.hasTurn = false
		b.endTurnLocked(c.account)
	}
	b.decideLocked(nil)
}

func (c *Charge) addLocked(more int64) {
	c.bytes += more
	c.account.b.addLocked(c.account, c.part, more)
}

func (c *Charge) lendLocked(n int64) {
	c.lent += n
	if a := c.account; !a.closed {
		a.lent += n
		a.b.mu.lent += n
	}
}

// TryGrow raises the charge to at least n.Bytes, unless [Charge.Await] would have to wait. Call
// [Charge.Set] when the work for which it has grown is done.
func (c *Charge) TryGrow(n Need) bool {
	if c.missing(n.Bytes) <= 0 {
		return true
	}
	b := c.account.b
	b.mu.Lock()
	defer b.mu.Unlock()
	t, wish := b.totalsLocked(), c.claimLocked(n)
	v := t.admit(&wish)
	return v != wait && c.applyLocked(v, wish.more) == nil
}

// GrowIfFits is like [Charge.TryGrow] for work that cannot wait, and so needs no turn.
func (c *Charge) GrowIfFits(n int) bool {
	more := c.missing(n)
	if more <= 0 {
		return true
	}
	b := c.account.b
	b.mu.Lock()
	defer b.mu.Unlock()
	fits := b.mu.used+more <= b.markLocked(grantMark)
	if fits {
		c.addLocked(more)
	}
	return fits
}
