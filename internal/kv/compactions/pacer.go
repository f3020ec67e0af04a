package compactions

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/striped"
)

const (
	// BulkSublevels is the depth of L0 above which a bulk load is slowed down. Flushes continue
	// during a compaction, so it is above the depth at which one starts.
	BulkSublevels = Sublevels + Sublevels/2
	// MaxSublevels is the depth above which all writes are slowed down.
	MaxSublevels = 3 * Sublevels
	// Compactions stop yielding at urgentSublevels.
	urgentSublevels = MaxSublevels - Sublevels/2

	rateWindow = time.Second
	bulkRate   = 4 << 20 // bytes per second
	busyReads  = 1000    // per second

	// A compaction that yields pauses for yieldFactor times as long as it has worked.
	workSlice   = 10 * time.Millisecond
	yieldFactor = 4
)

// Pacer shares the processor between compactions and clients. A compaction of L0 takes a core for
// many seconds, which costs uncached reads far more than searching the sublevels does. It therefore
// yields to them, unless writes are so fast that its debt would grow. The zero value is ready.
type Pacer struct {
	// In the current window.
	reads   striped.Counter
	written atomic.Int64

	mu         sync.Mutex
	began      time.Time // of the current window
	busy, bulk bool      // in the last window
}

// RecordRead records a read of Pebble.
func (p *Pacer) RecordRead() { p.reads.Add(1) }

// RecordWrite records a commit of the given size.
func (p *Pacer) RecordWrite(bytes int) { p.written.Add(int64(bytes)) }

func (p *Pacer) load() (busy, bulk bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if window := time.Since(p.began); window >= rateWindow {
		p.busy = float64(p.reads.Reset()) >= busyReads*window.Seconds()
		p.bulk = float64(p.written.Swap(0)) >= bulkRate*window.Seconds()
		p.began = time.Now()
	}
	return p.busy, p.bulk
}

// ExcessSublevels returns by how many sublevels L0 is too deep for the present writes, or 0.
func (p *Pacer) ExcessSublevels(sublevels int) int {
	if _, bulk := p.load(); bulk {
		return max(0, sublevels-BulkSublevels)
	}
	return max(0, sublevels-MaxSublevels)
}

// Pause returns how long a compaction should wait, given the time that it has worked since its last
// pause. ok is false if that is too short to decide.
func (p *Pacer) Pause(worked time.Duration, sublevels func() int) (pause time.Duration, ok bool) {
	if worked < workSlice {
		return 0, false
	}
	if busy, bulk := p.load(); !busy || bulk || sublevels() >= urgentSublevels {
		return 0, true
	}
	return yieldFactor * min(worked, 2*workSlice), true // a longer time was spent waiting
}
