// Package maxprocs adjusts GOMAXPROCS to the node's workload.
//
// A write passes through several goroutines in sequence. With more than one processor, Go wakes a
// thread for each of them, which finds little work and sleeps again. On a machine shared with
// clients and other nodes, that costs more CPU time than the work itself. A node therefore normally
// uses only some of the processors. During long CPU-bound work, such as a flush or compaction, it
// uses all of them, so that clients are not delayed.
//
// The setting is process-wide, so the state is global. Nothing changes until Limit is called.
package procs

import (
	"runtime"
	"sync"
	"time"
)

// linger is how long all processors stay in use after the last busy period, because changing
// GOMAXPROCS stops the world for a few microseconds.
const linger = 5 * time.Millisecond

var use struct {
	sync.Mutex
	calm, all int // GOMAXPROCS normally and while busy; calm is 0 before Limit
	busy      int // busy periods in progress
	later     *time.Timer
}

// Limit sets how many processors are used outside busy periods, and returns the effective number. n
// is clamped to between 1 and the number available; n ≤ 0 means half of them.
func Share(n int) int {
	use.Lock()
	defer use.Unlock()
	if use.calm == 0 {
		use.all = runtime.GOMAXPROCS(0)
	}
	if n <= 0 {
		n = use.all / 2
	}
	use.calm = min(max(1, n), use.all)
	if use.busy == 0 {
		set(use.calm)
	}
	return use.calm
}

// Busy marks the start of CPU-bound work, and returns a function to call at its end.
func Busy() (end func()) {
	use.Lock()
	defer use.Unlock()
	if use.calm == 0 || use.calm == use.all {
		return func() {}
	}
	if use.busy++; use.busy == 1 {
		set(use.all)
	}
	return sync.OnceFunc(idle)
}

// endBusy ends a busy period.
func idle() {
	use.Lock()
	defer use.Unlock()
	if use.busy--; use.busy == 0 {
		if use.later != nil {
			use.later.Stop()
		}
		use.later = time.AfterFunc(linger, calm)
	}
}

func calm() {
	use.Lock()
	defer use.Unlock()
	if use.busy == 0 {
		set(use.calm)
	}
}

// set changes GOMAXPROCS only if it differs, to avoid stopping the world.
func set(n int) {
	if runtime.GOMAXPROCS(0) != n {
		runtime.GOMAXPROCS(n)
	}
}
