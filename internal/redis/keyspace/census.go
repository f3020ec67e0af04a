package keyspace

import (
	"sync"
	"time"

	"repld/internal/kv"
)

// Census tells how many keys have a time to live. The state keeps no such number, because each write would pay for it: they are counted when somebody asks, for a hundredth of the time at most.
type Census struct {
	Count func() ([kv.Databases]kv.Expiring, error)

	mu       sync.Mutex
	last     [kv.Databases]kv.Expiring
	counting bool
	due      time.Time
}

// censusWait is how long somebody who asks waits for a count; then the one before it has to do.
const censusWait = 20 * time.Millisecond

// Get returns the newest count.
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
