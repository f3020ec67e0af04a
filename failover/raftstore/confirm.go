package raftstore

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"repld/failover"
)

// receipts numbers the requests that a leader sends, and knows the last that each voter accepted.
type receipts struct {
	mu       sync.Mutex
	last     uint64
	accepted map[raft.ServerAddress]uint64
}

// next is a number above all that were given out.
func (r *receipts) next() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	return r.last
}

func (r *receipts) accept(by raft.ServerAddress, request uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.accepted == nil {
		r.accepted = map[raft.ServerAddress]uint64{}
	}
	r.accepted[by] = max(r.accepted[by], request)
}

// majority reports whether most of the voters among servers are the leader, or accepted a request with a number above after.
func (r *receipts) majority(servers []raft.Server, leader raft.ServerAddress, after uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	var voters, agree int
	for _, v := range servers {
		if v.Suffrage != raft.Voter {
			continue
		}
		if voters++; v.Address == leader || r.accepted[v.Address] > after {
			agree++
		}
	}
	return agree > voters/2
}

// confirm has a majority of the voters say, after the call began, that this voter leads.
//
// VerifyLeader of raft (v1.8.0) sends the heartbeats for it, but its yes is not enough: it counts an answer that was on its way already, and that of a server
// without a vote. With either, another leader may have changed the record before the call.
func (s *Store) confirm(ctx context.Context, r *raft.Raft) error {
	trans := s.trans.Load()
	began, self := trans.receipts.next(), trans.LocalAddr()
	defer s.pace.urge()()
	if err := s.verify(ctx, r); err != nil {
		return err
	}
	return s.until(ctx, func() bool { return trans.receipts.majority(s.servers(r), self, began) })
}

// verify is raft's VerifyLeader, within ctx.
func (s *Store) verify(ctx context.Context, r *raft.Raft) error {
	if !s.enter(&s.life.asking) {
		return failover.ErrClosed
	}
	done := make(chan error, 1)
	go func() {
		defer s.life.asking.Done()
		done <- r.VerifyLeader().Error()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// quiet waits for the questions of verify, which raft leaves without an answer when it is shut down. It answers them soon, as the leader or as one that
// leads no more, unless its disk failed.
func (s *Store) quiet() {
	done := make(chan struct{})
	go func() {
		s.life.asking.Wait()
		close(done)
	}()
	late := time.NewTimer(10 * s.o.Election)
	defer late.Stop()
	select {
	case <-done:
	case <-late.C:
	}
}
