package election

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/wal"
)

// KnownLag tracks how far this standby is known to be behind the active.
type KnownLag struct {
	end atomic.Uint64 // highest LSN that the active reported

	mu struct {
		sync.Mutex
		at failover.Mono // this node has every record that the active had at this time
		// awaited is the active's LSN at awaitsAt. When this node reaches it, at advances to
		// awaitsAt.
		awaited  wal.LSN
		awaitsAt failover.Mono
	}
}

// ActiveEndLSN returns the highest LSN that the active reported, or 0 if no heartbeat has arrived.
func (e *KnownLag) ActiveEndLSN() wal.LSN { return wal.LSN(e.end.Load()) }

// Observe records that the active's log ends at end and this node's at have.
func (e *KnownLag) Observe(end, have wal.LSN, now failover.Mono) {
	e.end.Store(uint64(end))
	e.mu.Lock()
	defer e.mu.Unlock()
	if have >= e.mu.awaited {
		e.mu.at = max(e.mu.at, e.mu.awaitsAt)
		e.mu.awaited, e.mu.awaitsAt = end, now
	}
	if have >= end {
		e.mu.at, e.mu.awaited, e.mu.awaitsAt = now, end, now
	}
}

// MissingRecords returns the number of records after have that the active is known to have had, and
// the time since this node was last caught up.
func (e *KnownLag) MissingRecords(have wal.LSN, now failover.Mono) (records uint64, age time.Duration) {
	if end := wal.LSN(e.end.Load()); end > have {
		records = uint64(end - have)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	at := e.mu.at
	if have >= e.mu.awaited {
		at = max(at, e.mu.awaitsAt)
	}
	if at == 0 {
		return records, math.MaxInt64 // never caught up
	}
	return records, time.Duration(now - at)
}
