package cluster

import (
	"sync"
	"time"
)

// PauseMeter measures the longest time between two successes of a client.
type PauseMeter struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

// Success records that an operation has just succeeded.
func (m *PauseMeter) Success() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if !m.last.IsZero() {
		m.longest = max(m.longest, now.Sub(m.last))
	}
	m.last = now
}

// Take returns the longest pause that has ended since the previous call.
func (m *PauseMeter) Take() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	longest := m.longest
	m.longest = 0
	return longest.Round(time.Millisecond)
}
