package keyspace

import (
	"sync"
	"time"

	"repld/internal/kv"
)

// TTLStats reports how many keys have a TTL. The state has no such counter, because every write
// would pay for it. The keys are counted on demand instead, using at most 1% of the time.
type Census struct {
	Count func() ([kv.Databases]kv.Expiring, error)

	mu       sync.Mutex
	last     [kv.Databases]kv.Expiring
	counting bool
	due      time.Time
}

// countWait is how long Get waits for a new count before it returns the previous one.
const censusWait = 20 * time.Millisecond

// Get returns the latest count, and starts a new one if it is due.
func (c *Census) Get() [kv.Databases]kv.Expiring {
	c.mu.Lock()
	begin := !c.counting && !time.Now().Before(c.due)
	c.counting = c.counting || begin
	c.mu.Unlock()
	if begin {
		done := make(chan struct{})
		go func() { c.count(); close(done) }()
		select {
		case <-done:
		case <-time.After(censusWait):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

func (c *Census) count() {
	began := time.Now()
	all, err := c.Count()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counting, c.due = false, began.Add(100*time.Since(began))
	if err == nil {
		c.last = all
	}
}
