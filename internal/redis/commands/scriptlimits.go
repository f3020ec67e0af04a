package commands

import (
	"cmp"
	"context"
	"runtime/metrics"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/base/writelimit"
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

// checkLimits cancels a run that has exceeded its time or memory limit.
func (s *Scripts) checkLimits(r *scriptRun) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := s.Limit - time.Since(r.started)
	switch {
	case !s.running[r]:
	case left <= 0:
		r.cancel(writelimit.ScriptTime.Mark(context.DeadlineExceeded))
	case s.checkMemoryLocked(r, 0):
		r.timer.Reset(min(left, limitCheckInterval))
	}
}

// BeforeLargeAllocation implements [script.AllocationWatcher].
func (r *scriptRun) BeforeLargeAllocation(bytes int) {
	r.heap.allocated.Add(int64(bytes))
	if s := r.scripts; s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.checkMemoryLocked(r, uint64(bytes))
	}
}

// checkMemoryLocked cancels r and returns false unless it may allocate more bytes.
func (s *Scripts) checkMemoryLocked(r *scriptRun, more uint64) bool {
	if r.charge.Account() == nil {
		r.charge = s.Budget.Open(nil).NewCharge(membudget.Scripts)
	}
	u := s.Budget.Usage()
	grown := uint64(r.heap.estimate(int64(liveHeapBytes()), u.Used()-u.Scripts))
	limit := writelimit.ScriptMemory
	if grown <= cmp.Or(s.Memory, defaultScriptMemory) {
		// The heap has grown further since it was measured. Little growth may be that of others.
		needed := grown/2*3 + more
		r.charge.Set(min(r.charge.Bytes(), int(needed)))
		if r.charge.GrowIfFits(int(needed)) || int64(needed) < s.Budget.Total()/16 {
			return true
		}
		s.Budget.CountRefusal()
		limit = writelimit.Memory
	}
	r.outOfMemory = true
	r.cancel(limit.Mark(script.ErrMemory))
	return false
}

// liveHeapBytes returns the size of the live heap after the last garbage collection.
func liveHeapBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// ScriptTime is how long each script of one command has run. A command can be executed several
// times, and all runs of a script share one time limit. Each script of a transaction has its own.
type ScriptTime struct {
	used []time.Duration // by the position of the script in its transaction
	next int             // position of the next script in this execution
}

// BeginExecution is called before each execution of a command that has been restarted so often.
func (t *ScriptTime) BeginExecution(restarts int) {
	if t.next = 0; restarts == 0 {
		t.used = t.used[:0]
	}
}

// beginScript returns the counter of the script that c is about to run. It is valid until the next
// call.
func (c *Call) beginScript() *time.Duration {
	t, at := &c.ScriptTime, 0
	if c.InExec {
		at, t.next = t.next, t.next+1
	}
	for len(t.used) <= at {
		t.used = append(t.used, 0)
	}
	return &t.used[at]
}
