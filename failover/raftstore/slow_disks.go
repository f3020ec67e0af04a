package raftstore

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Raft assumes that a sync is much shorter than the election timeout, and that a leader which sends
// heartbeats can also write. This file keeps the token log available when either is untrue (R34).

// syncsPerElection covers a voter's three changes, of two syncs each, and a margin.
const syncsPerElection = 8

// electionTimeOf returns the time that an election spends on a voter's disk, or 0 if the usual
// timeout covers it.
func (s *Store) electionTimeOf(voter string) time.Duration {
	needed := syncsPerElection * time.Duration(s.o.Condition(voter).SyncTime)
	if needed < s.o.Election/2 {
		return 0
	}
	return min(needed, s.o.Timeout)
}

// quorumDiskTime returns electionTimeOf the slowest voter that a majority cannot do without.
func (s *Store) quorumDiskTime() time.Duration {
	r := s.raft.Load()
	if r == nil {
		return 0
	}
	servers := s.servers(r)
	var times []time.Duration
	for _, v := range servers {
		if name := voterName(string(v.ID)); name == s.o.Node || s.o.Connected(name) {
			times = append(times, s.electionTimeOf(name))
		}
	}
	if len(times) <= len(servers)/2 {
		return 0
	}
	slices.Sort(times)
	return times[len(servers)/2]
}

// adaptTimeouts lets elections and requests last as long as the disks need. Otherwise each election
// would end before its votes are durable. The time to notice a lost leader does not change.
func (s *Store) adaptTimeouts(r *raft.Raft) {
	extra := max(s.quorumDiskTime(), s.electionTimeOf(s.o.Node))
	s.trans.Load().diskTime.Store(int64(extra))
	c := r.ReloadableConfig()
	if c.ElectionTimeout == s.o.Election+extra {
		return
	}
	c.ElectionTimeout = s.o.Election + extra
	if err := r.ReloadConfig(c); err != nil {
		s.o.Logger.Warn("could not change the election timeout of the token log", "error", err)
	}
}

// journalStalls reports whether a write of this voter takes far longer than a majority needs. Raft
// then cannot transfer the leadership, so a leader falls silent and lets the others elect one.
func (s *Store) journalStalls() bool {
	over := s.journal.busy() - s.o.Election
	return over > 0 && over > s.quorumDiskTime() && s.othersAreMajority()
}

// othersAreMajority reports whether the connected voters could elect a leader without this one.
func (s *Store) othersAreMajority() bool {
	r := s.raft.Load()
	if r == nil {
		return false
	}
	servers, others := s.servers(r), 0
	for _, v := range servers {
		if name := voterName(string(v.ID)); name != s.o.Node && s.o.Connected(name) {
			others++
		}
	}
	return others > len(servers)/2
}
