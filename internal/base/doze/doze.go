// Package doze lets the parts of a group slow down together while nothing happens, and wakes them when something does.
//
// # Guarantees
//
//   - When Ring returns, the group does not doze, its tickers have their full pace, and it is not willing again before Rung has told of that ring.
//   - A nil Bell never dozes.
//
// # Assumptions
//
// Whoever has work rings. A part that counts ticks rings before it counts one.
package doze

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/grid"
)

// Bell is the state of one group on one node. Anybody rings; one goroutine calls Rung, Will and Doze.
type Bell struct {
	state atomic.Int32 // changes under mu, but from rung to quiet

	mu struct {
		sync.Mutex
		tickers   map[*ticker]bool
		listeners []func(dozing bool)
		woken     chan struct{} // open while dozing
	}
}

const (
	rung    int32 = iota
	quiet         // not rung since somebody asked
	willing       // the others are told that this node would doze
	dozing
)

type ticker struct {
	grid.Ticker
	awake, dozing time.Duration
}

func (t *ticker) pace(dozes bool) {
	if dozes {
		t.Reset(t.dozing)
	} else {
		t.Reset(t.awake)
	}
}

var closed = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// NewBell returns the bell of a group that is awake.
func NewBell() *Bell {
	b := new(Bell)
	b.mu.tickers, b.mu.woken = map[*ticker]bool{}, closed
	return b
}

// Ring says that something happens. It costs a busy group one load, and may be called with any lock held that no listener takes.
func (b *Bell) Ring() {
	if b != nil && b.state.Load() != rung {
		b.ring()
	}
}

func (b *Bell) ring() {
	b.mu.Lock()
	defer b.mu.Unlock()
	was := b.state.Load()
	if was == dozing {
		b.paceLocked(false)
	}
	b.state.Store(rung) // after the tickers: who finds it rung does not wait for them. Before the listeners, which tell the others
	if was >= willing {
		b.tellLocked(false)
	}
}

// Rung reports whether the bell was rung since the last call.
func (b *Bell) Rung() bool { return b.state.CompareAndSwap(rung, quiet) }

// Will makes this node willing to doze, unless the bell was rung since Rung was asked.
func (b *Bell) Will() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.state.CompareAndSwap(quiet, willing)
}

// Doze has a node that is willing doze, or not. It stays willing, or two nodes would keep each other awake for good.
func (b *Bell) Doze(on bool) {
	from, to := dozing, willing
	if on {
		from, to = to, from
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.state.CompareAndSwap(from, to) {
		b.paceLocked(on)
		b.tellLocked(on)
	}
}

func (b *Bell) paceLocked(dozes bool) {
	for t := range b.mu.tickers {
		t.pace(dozes)
	}
	if dozes {
		b.mu.woken = make(chan struct{})
	} else {
		close(b.mu.woken)
	}
}

func (b *Bell) tellLocked(dozes bool) {
	for _, tell := range b.mu.listeners {
		tell(dozes)
	}
}

// Willing reports whether this node dozes, or would if the others did.
func (b *Bell) Willing() bool { return b != nil && b.state.Load() >= willing }

// Dozing reports whether it does.
func (b *Bell) Dozing() bool { return b != nil && b.state.Load() == dozing }

// Woken is closed while the group is awake.
func (b *Bell) Woken() <-chan struct{} {
	if b == nil {
		return closed
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.woken
}

// Listen has tell called when the group begins to doze, and when that or its willingness ends. tell neither blocks nor rings.
func (b *Bell) Listen(tell func(dozing bool)) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.listeners = append(b.mu.listeners, tell)
}

// Ticker returns a ticker that has another period while the group dozes, if that is longer.
func (b *Bell) Ticker(awake, dozing time.Duration) grid.Ticker {
	t := &ticker{grid.NewTicker(awake), awake, dozing}
	if b == nil || dozing <= awake {
		return t.Ticker
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.tickers[t] = true; b.Dozing() {
		t.pace(true)
	}
	return grid.Ticker{C: t.C, Stop: func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.mu.tickers, t)
		t.Stop()
	}}
}

// Seldom is the period, while a group dozes, of a look that can find nothing new before somebody has rung.
const Seldom = time.Minute
