package keyspace

import (
	"sync"
	"time"

	"repld/internal/kv"
)

// TTLStats reports how many keys have a TTL. The state has no such counter, because every write
// would pay for it. The keys are counted on demand instead, using at most 1% of the time.
type TTLStats struct {
	Count func() ([kv.Databases]kv.ExpiryStats, error)

	mu        sync.Mutex
	last      [kv.Databases]kv.ExpiryStats
	counting  bool
	nextCount time.Time
}

// countWait is how long Get waits for a new count before it returns the previous one.
const countWait = 20 * time.Millisecond

// Get returns the latest count, and starts a new one if it is due.
func (c *TTLStats) Get() [kv.Databases]kv.ExpiryStats {
	c.mu.Lock()
	begin := !c.counting && !time.Now().Before(c.nextCount)
	c.counting = c.counting || begin
	c.mu.Unlock()
	if begin {
		done := make(chan struct{})
		go func() { c.count(); close(done) }()
		select {
		case <-done:
		case <-time.After(countWait):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

func (c *TTLStats) count() {
	began := time.Now()
	all, err := c.Count()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counting, c.nextCount = false, began.Add(100*time.Since(began))
	if err == nil {
		c.last = all
	}
}
