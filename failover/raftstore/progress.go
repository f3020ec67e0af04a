package raftstore

import (
	"sync"

	"github.com/hashicorp/raft"
)

// progressTracker records what a leader learns about its followers from AppendEntries. Raft keeps
// the same facts, but does not export them.
type progressTracker struct {
	mu        sync.Mutex
	followers map[raft.ServerAddress]progress
}

type progress struct {
	term, match uint64 // the follower has the log of the leader of term up to index match
	silent      bool   // the last request got no response
}

// record notes the outcome of one request.
func (t *progressTracker) record(to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.followers[to]
	p.silent = err != nil
	if err == nil && !isHeartbeat(q) {
		p.term, p.match = q.Term, 0
		if a.Success {
			p.match = q.PrevLogEntry + uint64(len(q.Entries))
		}
	}
	if t.followers == nil {
		t.followers = map[raft.ServerAddress]progress{}
	}
	t.followers[to] = p
}

func (t *progressTracker) of(follower raft.ServerAddress) progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.followers[follower]
}

// isCaughtUp reports whether a follower responds and has all that the leader r has committed.
func (s *Store) isCaughtUp(r *raft.Raft, follower raft.ServerAddress) bool {
	p := s.trans.Load().progress.of(follower)
	return !p.silent && p.term == r.CurrentTerm() && p.match >= r.CommitIndex()
}

// silentVoters returns the names of the voters whose nodes are connected but do not respond to this
// leader. A node that was started from an old copy of its disk does that, because its journal has a
// previous id.
func (s *Store) silentVoters() (names []string) {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return nil
	}
	for _, v := range s.servers(r) {
		if name := voterName(string(v.ID)); s.trans.Load().progress.of(v.Address).silent && s.o.Connected(name) {
			names = append(names, name)
		}
	}
	return names
}
