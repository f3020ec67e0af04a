// Package chanmutex provides a mutex for locks that are held while waiting for a disk or a peer.
//
// It is built on a channel, because testing/synctest treats a goroutine that waits on a channel as
// durably blocked. Simulated time can then advance while the holder sleeps. With a waiter on a
// sync.Mutex, it would stop forever.
package chanmutex

import "context"

// Mutex is a mutual exclusion lock. It must be created with New.
type Mutex chan struct{}

// New returns an unlocked Mutex.
func New() Mutex { return make(Mutex, 1) }

// Lock blocks until it has acquired m.
func (m Mutex) Lock() { m <- struct{}{} }

// LockContext is like Lock, but fails if ctx ends first.
func (m Mutex) LockContext(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Unlock releases m.
func (m Mutex) Unlock() { <-m }

// TryLock locks m if it is free, and reports whether it did.
func (m Mutex) TryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}
