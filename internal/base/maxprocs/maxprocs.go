// Package maxprocs adjusts GOMAXPROCS to the node's workload.
//
// A write passes through several goroutines in sequence. With more than one processor, Go wakes a
// thread for each of them, which finds little work and sleeps again. On a machine shared with
// clients and other nodes, that costs more CPU time than the work itself. A node therefore normally
// uses only some of the processors. During long CPU-bound work, such as a flush or compaction, it
// uses all of them, so that clients are not delayed.
//
// Go polls the network only every 10 ms while no processor is idle. If such work occupies all
// processors, the node therefore adds one, and the kernel schedules its thread when input arrives.
//
// The setting is process-wide, so the state is global. Nothing changes until [SetLimit] is called.
package maxprocs

import (
	"runtime"
	"sync"
	"time"
)

// linger is how long all processors stay in use after the last busy period, because changing
// GOMAXPROCS stops the world for a few microseconds.
const linger = 5 * time.Millisecond

var usage struct {
	sync.Mutex
	calm, all int // GOMAXPROCS normally and while busy; calm is 0 before [SetLimit]
	busy      int // busy periods in progress
	later     *time.Timer
}

// SetLimit sets how many processors are used outside busy periods, and returns the effective
// number. n is clamped to between 1 and the number available; n ≤ 0 means half of them.
func SetLimit(n int) int {
	usage.Lock()
	defer usage.Unlock()
	if usage.calm == 0 {
		usage.all = runtime.GOMAXPROCS(0)
	}
	if n <= 0 {
		n = usage.all / 2
	}
	usage.calm = min(max(1, n), usage.all)
	if usage.busy == 0 {
		set(usage.calm)
	}
	return usage.calm
}

// BeginBusy marks the start of CPU-bound work, and returns a function to call at its end.
func BeginBusy() (end func()) {
	usage.Lock()
	defer usage.Unlock()
	if usage.calm == 0 || usage.calm == usage.all {
		return func() {}
	}
	if usage.busy++; usage.busy == usage.all {
		set(usage.all + 1)
	} else if usage.busy == 1 {
		set(max(usage.all, runtime.GOMAXPROCS(0)))
	}
	return sync.OnceFunc(endBusy)
}

// Workers returns how many goroutines can be in busy periods and leave a processor idle, and at
// least 1.
func Workers() int {
	usage.Lock()
	defer usage.Unlock()
	if usage.calm == 0 || usage.calm == usage.all {
		return max(1, runtime.GOMAXPROCS(0)-1)
	}
	return usage.all
}

// endBusy ends a busy period.
func endBusy() {
	usage.Lock()
	defer usage.Unlock()
	if usage.busy--; usage.busy == 0 {
		if usage.later != nil {
			usage.later.Stop()
		}
		usage.later = time.AfterFunc(linger, restoreLimit)
	}
}

func restoreLimit() {
	usage.Lock()
	defer usage.Unlock()
	if usage.busy == 0 {
		set(usage.calm)
	}
}

// set changes GOMAXPROCS only if it differs, to avoid stopping the world.
func set(n int) {
	if runtime.GOMAXPROCS(0) != n {
		runtime.GOMAXPROCS(n)
	}
}
