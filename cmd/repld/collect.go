package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// gcPercent has memory collected five times as often as Go would by itself: what it leaves over would be a quarter of all.
	gcPercent = 20
	// gcRoom is the garbage that a small heap may gather all the same, for gcRoomFor after a second with manyObjects. Scripts make so many, and collecting every few megabytes takes two fifths of
	// their time; other commands make next to none.
	gcRoom      = 24 << 20
	gcRoomFor   = time.Minute
	manyObjects = 400_000
)

// paceCollections fits the collector to the work until ctx ends.
func paceCollections(ctx context.Context) {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:objects"}}
	metrics.Read(heap)
	made := heap[1].Value.Uint64()
	var busy time.Time
	for was, tick := gcPercent, time.Tick(time.Second); ; {
		metrics.Read(heap)
		live, objects, percent := heap[0].Value.Uint64(), heap[1].Value.Uint64(), gcPercent
		if objects-made > manyObjects {
			busy = time.Now()
		}
		if made = objects; time.Since(busy) < gcRoomFor {
			percent = int(min(max(100*gcRoom/(live+1), gcPercent), 200))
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
