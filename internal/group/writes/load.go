package writes

import (
	"sync"
	"time"
)

// LoadSignal reports whether client commands or replicated writes currently need this node's CPU.
// Background work then yields to them (kv.Snapshot.ThrottleWhile).
type LoadSignal struct {
	ops func() uint64 // commands and committed records so far

	mu         sync.Mutex
	sampledAt  time.Time // time of the last sample
	sampledOps uint64
	rate       float64 // operations per second between the last two samples
	busyUntil  time.Time
}

const (
	busyRate          = 200                   // operations per second
	minSampleInterval = 20 * time.Millisecond // a sample is reused for this long
	// A short pause between batches does not count as idle.
	busyHoldTime = 500 * time.Millisecond
)

func NewLoadSignal(ops func() uint64) *LoadSignal { return &LoadSignal{ops: ops} }

// Busy reports whether the node is under load. It can be called at any frequency.
func (b *LoadSignal) Busy() bool { return b.busyAt(time.Now(), b.ops) }

func (b *LoadSignal) busyAt(now time.Time, ops func() uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if d := now.Sub(b.sampledAt); d >= minSampleInterval {
		n := ops()
		b.rate = 0
		if d <= busyHoldTime {
			b.rate = float64(n-min(b.sampledOps, n)) / d.Seconds()
		}
		b.sampledAt, b.sampledOps = now, n
		if b.rate >= busyRate {
			b.busyUntil = now.Add(busyHoldTime)
		}
	}
	return now.Before(b.busyUntil)
}
