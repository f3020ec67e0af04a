// Package aligntick provides tickers that fire at the same instants.
//
// Waking a thread costs more than most periodic work, and each group has about twenty tickers.
// Aligned tickers fire at multiples of their period from a common origin, so one wake-up serves all
// groups and a peer receives their heartbeats together. Do not use them for slow work, because all
// groups would do it at once.
//
// Alignment is process-wide, so the state is global. Until Align is called, each Ticker is an
// independent time.Ticker.
package grid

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

var process grid

// Align enables alignment for all tickers created from now on.
func Align() { process.align() }

// NewTicker returns a ticker with the given period, which must be positive. Ticks are dropped if
// the receiver is slow.
func NewTicker(period time.Duration) Ticker { return process.newTicker(period) }

// Until returns the time until the next aligned tick of the given period, or 0 if Align has not
// been called.
func Until(period time.Duration) time.Duration { return process.until(period) }

type grid struct {
	sync.Mutex
	origin time.Time
	lines  map[time.Duration][]chan time.Time // byPeriod is nil until align is called. Each entry has a goroutine, which removes the entry when it is empty.
}

func (g *grid) align() {
	g.Lock()
	defer g.Unlock()
	if g.lines == nil {
		g.origin, g.lines = time.Now(), map[time.Duration][]chan time.Time{}
	}
}

func (g *grid) newTicker(period time.Duration) Ticker {
	g.Lock()
	defer g.Unlock()
	if g.lines == nil {
		t := time.NewTicker(period)
		return Ticker{t.C, t.Stop, t.Reset}
	}
	c := make(chan time.Time, 1)
	g.joinLocked(period, c)
	move := func(to time.Duration) {
		g.Lock()
		defer g.Unlock()
		if i := slices.Index(g.lines[period], c); i >= 0 {
			g.lines[period] = slices.Delete(g.lines[period], i, i+1)
		}
		if period = to; to > 0 {
			g.joinLocked(to, c)
		}
	}
	return Ticker{c, func() { move(0) }, move}
}

func (g *grid) joinLocked(period time.Duration, c chan time.Time) {
	if _, runs := g.lines[period]; !runs {
		go g.run(period)
	}
	g.lines[period] = append(g.lines[period], c)
}

func (g *grid) until(period time.Duration) time.Duration {
	g.Lock()
	defer g.Unlock()
	if g.lines == nil {
		return 0
	}
	return period - time.Since(g.origin)%period
}

// run serves the tickers of a period while there are any.
func (g *grid) run(period time.Duration) {
	for more := true; more; more = g.tick(period) {
		time.Sleep(g.until(period))
	}
}

func (g *grid) tick(period time.Duration) (more bool) {
	g.Lock()
	defer g.Unlock()
	line, now := g.lines[period], time.Now()
	for _, c := range line {
		select {
		case c <- now:
		default:
		}
	}
	if len(line) == 0 {
		delete(g.lines, period)
	}
	return len(line) > 0
}
