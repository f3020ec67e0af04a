// Package grid has tickers that tick together.
//
// Waking a thread costs more than most of what is done at a tick, and each group has some twenty tickers. On the grid they tick at multiples of their period since one origin, so that one wake-up
// serves all groups, and a peer gets their heartbeats in one piece. What takes long at a tick does not belong here: all groups would do it at once.
//
// It is a setting of the whole process, so the state is the package's. Until Align is called a Ticker is one of package time, and shares nothing.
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
	Reset func(period time.Duration) // not after Stop
}

var process grid

// Align puts the tickers that are made from now on on the grid.
func Align() { process.align() }

// NewTicker returns a ticker of a period above 0. Ticks that are not taken in time are dropped.
func NewTicker(period time.Duration) Ticker { return process.newTicker(period) }

// Until is how long it is to the next tick of a period; 0 before Align.
func Until(period time.Duration) time.Duration { return process.until(period) }

type grid struct {
	sync.Mutex
	origin time.Time
	lines  map[time.Duration][]chan time.Time // nil: not aligned. Each entry has a goroutine, which removes it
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
