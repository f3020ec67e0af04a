// Package aligntick provides tickers that fire at the same instants.
//
// Waking a thread costs more than most periodic work, and each group has about twenty tickers.
// Aligned tickers fire at multiples of their period from a common origin, so one wake-up serves all
// groups and a peer receives their heartbeats together. Do not use them for slow work, because all
// groups would do it at once.
//
// Alignment is process-wide, so the state is global. Until [Enable] is called, each Ticker is an
// independent time.Ticker.
package aligntick

import (
	"slices"
	"sync"
	"time"
)

// Ticker is a time.Ticker whose first tick may come early.
type Ticker struct {
	C     <-chan time.Time
	Stop  func()
	Reset func(period time.Duration) // must not be called after Stop
}

var process scheduler

// Enable enables alignment for all tickers created from now on.
func Enable() { process.enable() }

// NewTicker returns a ticker with the given period, which must be positive. Ticks are dropped if
// the receiver is slow.
func NewTicker(period time.Duration) Ticker { return process.newTicker(period) }

// UntilNextTick returns the time until the next aligned tick of the given period, or 0 if [Enable]
// has not been called.
func UntilNextTick(period time.Duration) time.Duration { return process.untilNextTick(period) }

type scheduler struct {
	sync.Mutex
	origin time.Time
	// byPeriod is nil until align is called. Each entry has a goroutine, which removes the entry
	// when it is empty.
	byPeriod map[time.Duration][]chan time.Time
}

func (g *scheduler) enable() {
	g.Lock()
	defer g.Unlock()
	if g.byPeriod == nil {
		g.origin, g.byPeriod = time.Now(), map[time.Duration][]chan time.Time{}
	}
}

func (g *scheduler) newTicker(period time.Duration) Ticker {
	g.Lock()
	defer g.Unlock()
	if g.byPeriod == nil {
		t := time.NewTicker(period)
		return Ticker{t.C, t.Stop, t.Reset}
	}
	c := make(chan time.Time, 1)
	g.subscribeLocked(period, c)
	move := func(to time.Duration) {
		g.Lock()
		defer g.Unlock()
		if i := slices.Index(g.byPeriod[period], c); i >= 0 {
			g.byPeriod[period] = slices.Delete(g.byPeriod[period], i, i+1)
		}
		if period = to; to > 0 {
			g.subscribeLocked(to, c)
		}
	}
	return Ticker{c, func() { move(0) }, move}
}

func (g *scheduler) subscribeLocked(period time.Duration, c chan time.Time) {
	if _, runs := g.byPeriod[period]; !runs {
		go g.run(period)
	}
	g.byPeriod[period] = append(g.byPeriod[period], c)
}

func (g *scheduler) untilNextTick(period time.Duration) time.Duration {
	g.Lock()
	defer g.Unlock()
	if g.byPeriod == nil {
		return 0
	}
	return period - time.Since(g.origin)%period
}

// run serves the tickers of a period while there are any.
func (g *scheduler) run(period time.Duration) {
	for more := true; more; more = g.tick(period) {
		time.Sleep(g.untilNextTick(period))
	}
}

func (g *scheduler) tick(period time.Duration) (more bool) {
	g.Lock()
	defer g.Unlock()
	line, now := g.byPeriod[period], time.Now()
	for _, c := range line {
		select {
		case c <- now:
		default:
		}
	}
	if len(line) == 0 {
		delete(g.byPeriod, period)
	}
	return len(line) > 0
}
