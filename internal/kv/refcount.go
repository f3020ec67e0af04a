package kv

import (
	"sync/atomic"
	"time"
)

// refGuardClosed is added to the reference count on close. It exceeds any real count.
const refGuardClosed = 1 << 62

// refGuard counts references to Pebble, which panics if it is used after Close. A sync.RWMutex
// would not do: the wait for readers needs a timeout (R12), and a pending close must not block a
// reader that takes a second reference.
type refGuard struct {
	state   atomic.Int64
	drained chan struct{} // capacity 1
}

func newRefGuard() *refGuard { return &refGuard{drained: make(chan struct{}, 1)} }

// acquire takes a reference, which the caller must release. It returns false after close.
func (g *refGuard) acquire() bool {
	if g.state.Add(1) > refGuardClosed {
		g.release()
		return false
	}
	return true
}

func (g *refGuard) release() {
	if g.state.Add(-1) == refGuardClosed {
		select {
		case g.drained <- struct{}{}:
		default:
		}
	}
}

// close rejects new references and waits up to limit for the existing ones to be released. It
// returns how many remain. Calling it again waits again.
func (g *refGuard) close(limit time.Duration) (users int64) {
	for {
		n := g.state.Load()
		if n >= refGuardClosed || g.state.CompareAndSwap(n, n+refGuardClosed) {
			break
		}
	}
	t := time.NewTimer(limit)
	defer t.Stop()
	for {
		n := g.state.Load() - refGuardClosed
		if n == 0 {
			return 0
		}
		select {
		case <-g.drained:
		case <-t.C:
			return n
		}
	}
}
