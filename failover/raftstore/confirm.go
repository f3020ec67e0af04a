package raftstore

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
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
