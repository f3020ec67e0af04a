package raftstore

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft never completes a future that is still queued when it shuts down. The store therefore tracks
// all futures and calls drainFutures before Shutdown.

// runAndAwait starts an operation of r that replicates entries, and waits for its future or for
// ctx. A leader without a majority fails the future eventually, but not necessarily before ctx
// ends. When await returns, Raft has accepted or rejected the request.
func (s *Store) runAndAwait(ctx context.Context, r *raft.Raft, begin func() raft.Future) error {
	pending := s.trackFuture(r)
	if pending == nil {
		return raft.ErrRaftShutdown
	}
	f := begin()
	s.o.Bell.Wake() // entries would queue behind a delayed request
	return waitFuture(ctx, pending, f.Error)
}

// verifyLeader calls r.VerifyLeader and waits for the result or for ctx.
func (s *Store) verifyLeader(ctx context.Context, r *raft.Raft) error {
	pending := s.trackFuture(r)
	if pending == nil {
		return raft.ErrRaftShutdown
	}
	return waitFuture(ctx, pending, func() error { return r.VerifyLeader().Error() })
}

// trackFuture registers a pending future of r and returns the wait group that tracks it. It returns
// nil if r is shutting down.
func (s *Store) trackFuture(r *raft.Raft) *sync.WaitGroup {
	s.lifecycle.Lock()
	defer s.lifecycle.Unlock()
	if s.lifecycle.closed || s.raft.Load() != r {
		return nil
	}
	s.lifecycle.asking.Add(1)
	return s.lifecycle.asking
}

// waitFuture waits for a tracked future or for ctx. The future stays tracked until it completes.
func waitFuture(ctx context.Context, pending *sync.WaitGroup, answer func() error) error {
	done := make(chan error, 1)
	go func() {
		defer pending.Done()
		done <- answer()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// drainFutures waits for the pending futures. The caller must have prevented new ones. Raft
// completes them promptly, whether or not it still leads, unless its disk has failed.
func (s *Store) drainFutures() {
	s.lifecycle.Lock()
	pending := s.lifecycle.asking
	// The next Raft instance must not inherit stuck futures.
	s.lifecycle.asking = new(sync.WaitGroup)
	s.lifecycle.Unlock()
	done := make(chan struct{})
	go func() {
		pending.Wait()
		close(done)
	}()
	late := time.NewTimer(10 * s.o.Election)
	defer late.Stop()
	select {
	case <-done:
	case <-late.C:
	}
}
