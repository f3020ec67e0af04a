package raftstore

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// ackTracker numbers the leader's requests and records the last one that each voter has accepted.
type ackTracker struct {
	mu       sync.Mutex
	last     uint64
	accepted map[raft.ServerAddress]uint64
}

// nextRequestNumber returns a new, higher request number.
func (r *ackTracker) nextRequestNumber() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	return r.last
}

func (r *ackTracker) recordAck(by raft.ServerAddress, request uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.accepted == nil {
		r.accepted = map[raft.ServerAddress]uint64{}
	}
	r.accepted[by] = max(r.accepted[by], request)
}

// majorityAckedAfter reports whether a majority of the voters in servers, counting the leader, has
// accepted a request numbered above after.
func (r *ackTracker) majorityAckedAfter(servers []raft.Server, leader raft.ServerAddress, after uint64) bool {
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

// confirmLeadership waits until a majority of the voters has accepted a request that this leader
// sent after the call began.
//
// VerifyLeader (raft v1.7.3) sends the necessary heartbeats, but its result is not sufficient. It
// counts replies that were already in flight, and replies from non-voters. In either case another
// leader may have changed the record before the call.
func (s *Store) confirmLeadership(ctx context.Context, r *raft.Raft) error {
	trans := s.trans.Load()
	began, self := trans.acks.nextRequestNumber(), trans.LocalAddr()
	defer s.aligner.suspend()()
	if err := s.verifyLeader(ctx, r); err != nil {
		return err
	}
	return s.pollWhileLeader(ctx, func() bool { return trans.acks.majorityAckedAfter(s.servers(r), self, began) })
}
