package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// gcPercent makes the garbage collector run five times as often as by default. Otherwise
	// garbage would take a quarter of the process's memory.
	gcPercent = 20
	// gcHeadroom is the garbage that a small heap may accumulate for gcHeadroomPeriod after a
	// second with more than highAllocRate allocations. Scripts allocate that much, and would spend
	// two fifths of their time collecting every few megabytes. Other commands hardly allocate.
	gcHeadroom       = 24 << 20
	gcHeadroomPeriod = time.Minute
	highAllocRate    = 400_000
)

// tuneGC adapts the GC percentage to the allocation rate until ctx ends.
func tuneGC(ctx context.Context) {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:objects"}}
	metrics.Read(heap)
	made := heap[1].Value.Uint64()
	var busy time.Time
	for was, tick := gcPercent, time.Tick(time.Second); ; {
		metrics.Read(heap)
		live, objects, percent := heap[0].Value.Uint64(), heap[1].Value.Uint64(), gcPercent
		if objects-made > highAllocRate {
			busy = time.Now()
		}
		if made = objects; time.Since(busy) < gcHeadroomPeriod {
			percent = int(min(max(100*gcHeadroom/(live+1), gcPercent), 200))
		}
		if percent -= percent % 10; percent != was { // each change stops the world for a moment
			debug.SetGCPercent(percent)
			was = percent
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}
