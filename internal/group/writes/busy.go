package writes

import (
	"sync"
	"time"
)

// LoadSignal reports whether client commands or replicated writes currently need this node's CPU.
// Background work then yields to them (kv.Snapshot.YieldTo).
type Busyness struct {
	ops func() uint64 // commands and committed records so far

	mu    sync.Mutex
	then  time.Time // time of the last sample
	had   uint64
	rate  float64 // operations per second between the last two samples
	lasts time.Time
}

const (
	busyRate  = 200                    // operations per second
	busyLook  = 20 * time.Millisecond  // a sample is reused for this long
	busyLasts = 500 * time.Millisecond // a short pause between batches does not count as idle
)

func NewBusyness(ops func() uint64) *Busyness { return &Busyness{ops: ops} }

// Busy reports whether the node is under load. It can be called at any frequency.
func (b *Busyness) Now() bool { return b.at(time.Now(), b.ops) }

func (b *Busyness) at(now time.Time, ops func() uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if d := now.Sub(b.then); d >= busyLook {
		n := ops()
		b.rate = 0
		if d <= busyLasts {
			b.rate = float64(n-min(b.had, n)) / d.Seconds()
		}
		b.then, b.had = now, n
		if b.rate >= busyRate {
			b.lasts = now.Add(busyLasts)
		}
	}
	return now.Before(b.lasts)
}
