package election

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/wal"
)

// Exposure is what this standby knows of the active's records that it does not have.
type Exposure struct {
	end atomic.Uint64 // LSN, highest that the active was heard to have

	mu struct {
		sync.Mutex
		at       failover.Mono // when everything that the active had then was known to be here
		awaited  wal.LSN       // what it had at since; at becomes since when that is here
		awaitsAt failover.Mono
	}
}

// Seen is the highest LSN that the active was heard to have, 0 if it was not heard.
func (e *Exposure) Seen() wal.LSN { return wal.LSN(e.end.Load()) }

// Heard notes that the active has records up to end, of which this node has those up to have.
func (e *Exposure) Heard(end, have wal.LSN, now failover.Mono) {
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

// Beyond is how many records the active is known to have had beyond have, and how old the newest moment is at which nothing was missing here.
func (e *Exposure) Beyond(have wal.LSN, now failover.Mono) (records uint64, age time.Duration) {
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
		return records, math.MaxInt64 // it never was
	}
	return records, time.Duration(now - at)
}
