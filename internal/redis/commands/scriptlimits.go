package commands

import (
	"cmp"
	"context"
	"runtime/metrics"
	"time"

	"repld/internal/redis/script"
)

const (
	// lookEvery is how often a script that runs for long is looked at.
	lookEvery = 10 * time.Millisecond
	// scriptMemory is far more than scripts need, and less than kills a node: a string that is appended to itself has any size after 40 times.
	scriptMemory = 512 << 20
)

// SetLimit puts another Limit in force, for scripts that run, too.
func (s *Scripts) SetLimit(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Limit = d
}

// look ends a run whose time is over, or that takes too much memory. The interpreter does not count that, so whatever the process holds more is taken for the script's.
func (s *Scripts) look(r *scriptRun) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := s.Limit - time.Since(r.begun)
	switch held := heldMemory(); {
	case !s.running[r]:
		return
	case left <= 0:
		r.cancel(context.DeadlineExceeded)
		return
	case r.heap == 0, held < r.heap:
		r.heap = held
	case held > r.heap+cmp.Or(s.Memory, scriptMemory):
		r.swollen = true
		r.cancel(script.ErrMemory)
		return
	}
	r.timer.Reset(min(left, lookEvery))
}

// heldMemory is what the last garbage collection has left.
func heldMemory() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
