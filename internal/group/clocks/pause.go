package clocks

import (
	"context"
	"sync/atomic"
	"time"

	"repld/internal/base/doze"
)

// PauseGuard notices that this process stood still (SIGSTOP, a frozen VM, a starved host) by a goroutine that should tick often. After a
// pause an active asks its peers for their epoch before it answers anything that it committed: somebody may have been promoted meanwhile
// (FAULTS P3). With k ≥ 1 the commit rule alone keeps R1; the guard also keeps the stale active from acking a write of a past epoch.
type PauseGuard struct {
	limit time.Duration
	start time.Time
	tick  atomic.Int64 // nanoseconds since start
	stood atomic.Bool  // a pause was seen that nobody has looked into
}

func NewPauseGuard(limit time.Duration) *PauseGuard {
	return &PauseGuard{limit: limit, start: time.Now()}
}

// Run ticks until ctx ends.
func (g *PauseGuard) Run(ctx context.Context, bell *doze.Bell) error {
	t := bell.Ticker(g.limit/8, g.limit*3/4)
	defer t.Stop()
	g.tick.Store(int64(time.Since(g.start)))
	for {
		select {
		case <-t.C:
			// Mark the pause before the tick is renewed, so that no reader sees a fresh tick without the mark.
			if g.late() {
				g.Suspect()
			}
			g.tick.Store(int64(time.Since(g.start)))
		case <-ctx.Done():
			return nil
		}
	}
}

// Suspect has the peers asked before anything is answered.
func (g *PauseGuard) Suspect() { g.stood.Store(true) }

func (g *PauseGuard) late() bool {
	return time.Since(g.start)-time.Duration(g.tick.Load()) > g.limit
}

// Paused reports whether the process may have stood still since the last call of cleared.
func (g *PauseGuard) Paused() bool { return g.stood.Load() || g.late() }

// Cleared says that the peers were asked after the pause.
func (g *PauseGuard) Cleared() {
	g.tick.Store(int64(time.Since(g.start)))
	g.stood.Store(false)
}
