//go:build integration

package node

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// narrowLink is a shared FIFO link with limited bandwidth. Like a router, it has a long queue that
// can delay data by seconds.
type narrowLink struct {
	on     atomic.Bool
	speed  int          // bytes a second
	waited atomic.Int64 // bytes that had to wait for others

	mu   sync.Mutex
	free time.Time // when the queue will be empty
}

// delay queues n bytes and returns the time until they arrive.
func (l *narrowLink) delay(n int) (in time.Duration) {
	if !l.on.Load() {
		return lanDelay(n)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if in = l.free.Sub(now); in <= 0 {
		in, l.free = 0, now
	} else {
		l.waited.Add(int64(n))
	}
	l.free = l.free.Add(time.Duration(n) * time.Second / time.Duration(l.speed))
	return in + lanDelay(n)
}

// Heartbeats on a separate address are unaffected when the sessions saturate their link for
// seconds. No node is suspected, no lease expires, and there is no failover.
//
// Faults: W6 (a saturated link; heartbeats on an address of their own)
func TestHeartbeatsBesideASaturatedLink(t *testing.T) {
	bubble.Test(t, testHeartbeatsBesideASaturatedLink)
}
func testHeartbeatsBesideASaturatedLink(t *testing.T) {
	const bulk = 5 << 18 // bytes that must have been queued
	wire := &narrowLink{speed: 256 << 10}
	c, data := twoNetworks(t, nil)
	data.delay = wire.delay
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	a := c.nodes[active].group
	epoch := c.nodes[active].epoch()
	until(t, func() error {
		if !a.Lease.Live() {
			return errors.New("no lease yet")
		}
		return nil
	})
	wire.on.Store(true)
	var writers sync.WaitGroup
	var over atomic.Bool
	for i := range 8 {
		writers.Go(func() {
			for n := 0; !over.Load(); n++ {
				// May be unknown: its acks wait too.
				_ = c.nodes[active].set(fmt.Sprintf("w%d", i), incompressible(64<<10, uint64(i)<<32|uint64(n)))
			}
		})
	}
	end := sync.OnceFunc(func() {
		over.Store(true)
		wire.on.Store(false)
		writers.Wait()
	})
	defer end()
	acks, last := 0, a.Lease.ExpiresAt()
	until(t, func() error {
		for _, n := range c.names {
			if s := c.nodes[n].group.Voter.Suspects(); len(s) > 0 {
				t.Fatalf("%s suspects %v beside a saturated link", n, s)
			}
		}
		if !a.Lease.Live() {
			t.Fatal("the lease ended beside a saturated link")
		}
		if now := a.Lease.ExpiresAt(); now != last {
			acks, last = acks+1, now
		}
		if waited := wire.waited.Load(); waited < bulk || acks < 10 {
			return fmt.Errorf("%d bytes waited for others, the lease was renewed %d times", waited, acks)
		}
		return nil
	})
	end()
	if !a.Active() || c.nodes[active].epoch() != epoch {
		t.Fatalf("bulk traffic caused a failover: %s", c)
	}
}

// incompressible returns n bytes that no codec can compress.
func incompressible(n int, seed uint64) string {
	b := make([]byte, n)
	for i := range b {
		seed = seed*6364136223846793005 + 1442695040888963407
		b[i] = byte(seed >> 56)
	}
	return string(b)
}
