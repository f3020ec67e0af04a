package commands

import (
	"cmp"
	"context"
	"runtime/metrics"
	"time"

	"repld/internal/redis/script"
)

const (
	// limitCheckInterval is how often a running script is checked against its limits.
	limitCheckInterval = 10 * time.Millisecond
	// defaultScriptMemory is far more than normal scripts need, but too little to crash a node.
	// Without a limit, a script could exhaust memory by doubling a string 40 times.
	defaultScriptMemory = 512 << 20
)

// SetTimeLimit changes Limit. The new value also applies to running scripts.
func (s *Scripts) SetTimeLimit(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Limit = d
}

// checkLimits cancels a run that has exceeded its time or memory limit. The interpreter does not
// track memory, so all heap growth of the process is attributed to the script.
func (s *Scripts) checkLimits(r *scriptRun) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := s.Limit - time.Since(r.started)
	switch held := liveHeapBytes(); {
	case !s.running[r]:
		return
	case left <= 0:
		r.cancel(context.DeadlineExceeded)
		return
	case r.baseHeap == 0, held < r.baseHeap:
		r.baseHeap = held
	case held > r.baseHeap+cmp.Or(s.Memory, defaultScriptMemory):
		r.outOfMemory = true
		r.cancel(script.ErrMemory)
		return
	}
	r.timer.Reset(min(left, limitCheckInterval))
}

// liveHeapBytes returns the size of the live heap after the last garbage collection.
func liveHeapBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// ScriptTime is how long the scripts of one command have run. A command can be executed several
// times, of which only the last has effects, and all of them count toward the time limit.
type ScriptTime struct {
	discarded time.Duration // in earlier executions
	current   time.Duration
}

// BeginExecution is called before a command is executed. restarts is the number of its earlier
// executions.
func (t *ScriptTime) BeginExecution(restarts int) {
	if t.discarded += t.current; restarts == 0 {
		t.discarded = 0
	}
	t.current = 0
}

// usedScriptTime returns the part of the time limit that the script which c is about to run has
// used up. A read that is repeated runs its script twice in one execution, whereas each script of a
// transaction has its own limit.
func (c *Call) usedScriptTime() time.Duration {
	if c.InExec {
		return c.ScriptTime.discarded
	}
	return c.ScriptTime.discarded + c.ScriptTime.current
}
