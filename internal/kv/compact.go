package kv

import (
	"context"
	"errors"
	"sync"

	"repld/internal/base/chanmutex"
)

// compactionQueue runs manual compactions one at a time.
//
// A request cannot be canceled while compactions are still being granted: Pebble (v2.1.7) drops the
// request but keeps the compaction that it picked, and panics when that compaction is granted. A
// request can also wait forever for an automatic compaction that lacks disk space. Each request
// therefore runs on its own goroutine, and no caller depends on its completion.
type compactionQueue struct {
	running chanmutex.Mutex // held while a request is in Pebble
	noSpace chan struct{}   // capacity 1; signals that a compaction ran out of disk space
	ctx     context.Context
	cancel  context.CancelFunc // called only after the scheduler has stopped granting
}

// ErrNoSpace means that a compaction has stopped for lack of disk space.
var ErrNoSpace = errors.New("not enough disk space for a compaction")

func newCompactionQueue() *compactionQueue {
	o := &compactionQueue{running: chanmutex.New(), noSpace: make(chan struct{}, 1)}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	return o
}

// notifyNoSpace tells the waiting caller that a compaction ran out of disk space.
func (o *compactionQueue) notifyNoSpace() {
	select {
	case o.noSpace <- struct{}{}:
	default:
	}
}

// stop cancels the current request and waits for Pebble to return from it.
func (o *compactionQueue) stop() {
	o.cancel()
	o.running.Lock()
}

// compact compacts a key range while writes continue. It stops waiting if ctx is done, the state
// fails, or the disk runs out of space.
func (s *Store) compact(ctx context.Context, from, to []byte) error {
	select {
	case <-s.manualCompactions.noSpace: // discard a stale signal
	default:
	}
	ended := make(chan error, 1)
	for open := s.manualCompactions.running; ; open = nil {
		select {
		case open <- struct{}{}:
			go func() {
				defer s.manualCompactions.running.Unlock()
				ended <- s.requestCompaction(from, to)
			}()
		case err := <-ended:
			return err
		case <-s.manualCompactions.noSpace:
			return ErrNoSpace
		case <-s.health.dead:
			return s.health.err()
		case <-ctx.Done():
			return nil
		}
	}
}

// requestCompaction calls Pebble's Compact. Compact rotates the memtable if it overlaps the range,
// which must not happen during a commit; see flush. Commits are therefore blocked until Pebble has
// checked for overlap, which it does before it first calls the context's Done method.
func (s *Store) requestCompaction(from, to []byte) error {
	if err := s.lockApply(); err != nil {
		return err
	}
	unlock := sync.OnceFunc(s.apply.Unlock)
	defer unlock()
	if err := s.drainBufferLocked(); err != nil {
		return err
	}
	engineOf(s).compactions.Begin()
	return engineOf(s).db.Compact(notifyContext{s.manualCompactions.ctx, unlock}, from, to, false)
}

// notifyContext is a context that calls onDone whenever its Done method is called.
type notifyContext struct {
	context.Context
	onDone func()
}

// Done implements context.Context.
func (c notifyContext) Done() <-chan struct{} {
	c.onDone()
	return c.Context.Done()
}
