package clocks

import (
	"context"
	"sync/atomic"
	"time"

	"repld/internal/base/quiesce"
)

// PauseGuard detects process pauses (SIGSTOP, a frozen VM, a starved host) with a goroutine that
// ticks frequently. After a pause, the active checks its peers' epochs before it acknowledges
// anything, because another node may have been promoted (test/FAULTS.md, P3). With k ≥ 1 the commit
// rule alone ensures R1; the guard also keeps a stale active from acknowledging a write of a past
// epoch.
type PauseGuard struct {
	limit     time.Duration
	start     time.Time
	tick      atomic.Int64 // nanoseconds since start
	pauseSeen atomic.Bool  // a pause was detected and has not been cleared
}

func NewPauseGuard(limit time.Duration) *PauseGuard {
	return &PauseGuard{limit: limit, start: time.Now()}
}

// Run ticks until ctx ends.
func (g *PauseGuard) Run(ctx context.Context, quiescence *quiesce.Signal) error {
	t := quiescence.Ticker(g.limit/8, g.limit*3/4)
	defer t.Stop()
	g.tick.Store(int64(time.Since(g.start)))
	for {
		select {
		case <-t.C:
			// Mark the pause before the tick is renewed, so that no reader sees a fresh tick
			// without the mark.
			if g.tickOverdue() {
				g.RecordPause()
			}
			g.tick.Store(int64(time.Since(g.start)))
		case <-ctx.Done():
			return nil
		}
	}
}

// RecordPause records a pause, so that the peers are checked before the next reply.
func (g *PauseGuard) RecordPause() { g.pauseSeen.Store(true) }

func (g *PauseGuard) tickOverdue() bool {
	return time.Since(g.start)-time.Duration(g.tick.Load()) > g.limit
}

// Paused reports whether the process may have been paused since the last call to Clear.
func (g *PauseGuard) Paused() bool { return g.pauseSeen.Load() || g.tickOverdue() }

// Clear records that the peers have been checked after the pause.
func (g *PauseGuard) Clear() {
	g.tick.Store(int64(time.Since(g.start)))
	g.pauseSeen.Store(false)
}
