package raftstore

import (
	"errors"
	"math/rand/v2"
	"time"
)

// firstElectionTimer fires when Raft would start its first election with the default timeout. It
// returns nil unless the configured one is longer. That protects a distant leader, but would also
// delay a cluster whose voters have all just started.
func (s *Store) firstElectionTimer() <-chan time.Time {
	if s.o.Election <= defaultElection {
		return nil
	}
	return time.After(defaultElection + rand.N(defaultElection))
}

// expireHeartbeatTimer makes a follower that has not heard from a leader start a pre-vote, which
// deposes none. Raft has no API for that, but does it whenever the heartbeat timeout is lowered.
// It must not overlap with [Store.adaptTimeouts].
func (s *Store) expireHeartbeatTimer() {
	r := s.raft.Load()
	if r == nil {
		return
	}
	usual := r.ReloadableConfig()
	longer := usual
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	if err := errors.Join(r.ReloadConfig(longer), r.ReloadConfig(usual)); err != nil {
		s.o.Logger.Warn("could not start the first election of the token log early", "error", err)
	}
}
