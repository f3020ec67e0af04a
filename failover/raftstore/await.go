package raftstore

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft never answers a future that is in one of its queues when it is shut down. So each is counted, and Shutdown comes after quiet.

// await begins a future of r that needs entries sent, and waits for it, or for ctx: a leader that lost its majority gives up by itself, but not within ctx.
// Raft has taken or refused the request when it returns.
func (s *Store) await(ctx context.Context, r *raft.Raft, begin func() raft.Future) error {
	asking := s.count(r)
	if asking == nil {
		return raft.ErrRaftShutdown
	}
	f := begin()
	s.o.Bell.Ring() // entries wait behind a request that is held
	return within(ctx, asking, f.Error)
}

// verify is VerifyLeader of r, within ctx.
func (s *Store) verify(ctx context.Context, r *raft.Raft) error {
	asking := s.count(r)
	if asking == nil {
		return raft.ErrRaftShutdown
	}
	return within(ctx, asking, func() error { return r.VerifyLeader().Error() })
}

// count adds one to the open futures of r, and returns them; nil when r is to be shut down.
func (s *Store) count(r *raft.Raft) *sync.WaitGroup {
	s.life.Lock()
	defer s.life.Unlock()
	if s.life.closed || s.raft.Load() != r {
		return nil
	}
	s.life.asking.Add(1)
	return s.life.asking
}

// within waits for a counted future until ctx ends. It stays counted until it is answered.
func within(ctx context.Context, asking *sync.WaitGroup, answer func() error) error {
	done := make(chan error, 1)
	go func() {
		defer asking.Done()
		done <- answer()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// quiet waits for the open futures, when no more can be begun. Raft answers them soon, as the leader or as one that leads no more, unless its disk failed.
func (s *Store) quiet() {
	s.life.Lock()
	asking := s.life.asking
	s.life.asking = new(sync.WaitGroup) // the next raft does not inherit what is never answered
	s.life.Unlock()
	done := make(chan struct{})
	go func() {
		asking.Wait()
		close(done)
	}()
	late := time.NewTimer(10 * s.o.Election)
	defer late.Stop()
	select {
	case <-done:
	case <-late.C:
	}
}
