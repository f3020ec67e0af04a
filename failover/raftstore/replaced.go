package raftstore

import (
	"context"
	"errors"
	"slices"

	"repld/internal/base/quiesce"
)

// A node that runs without its volume is admitted under a new id. When the volume returns, the
// journal on it has an id that is no longer in the log, so no leader contacts this voter. It is
// never readmitted under that id, because the journal could be a copy that has forgotten votes
// (R11). The voter discards the journal instead, and joins like one with a new disk.
//
// To Raft, that is a voter which has failed for good, so it is always safe. It could cost the
// quorum if the journal still counted, so the voter waits for a leader of its own log, whom a
// majority confirms, to report the replacement.

// errReplaced describes a voter whose name has another id in the log.
var errReplaced = errors.New("its token log has been replaced by that of another disk")

// rejoinIfReplaced runs until ctx ends, or until it has asked Run to discard the journal.
func (s *Store) rejoinIfReplaced(ctx context.Context) {
	defer s.replaced.Store(false)
	t := s.o.Bell.Ticker(announceInterval, quiesce.Interval)
	defer t.Stop()
	for confirmed := false; !confirmed; {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		confirmed = s.checkReplaced(ctx)
	}
	s.o.Logger.Warn("this node has voted with another disk; joining the token log under a new id")
	// Run waits for this function, which therefore cannot wait for the result.
	request := branchSwitch{
		to:     state{ID: newJournalID(), Branch: s.branch()},
		rejoin: true,
		done:   make(chan error, 1),
	}
	select {
	case s.branchSwitches <- request:
	case <-ctx.Done():
	}
}

// checkReplaced updates s.replaced, and reports whether the leader confirms the replacement.
func (s *Store) checkReplaced(ctx context.Context) (confirmed bool) {
	if s.leaderName() != "" {
		s.replaced.Store(false)
		return false
	}
	own := s.helloResponse()
	leader := ""
	replaced := false
	for voter, a := range s.queryVoters(ctx) {
		if a.replaces(s.address()) {
			replaced = true
			if a.Leader == voter {
				leader = voter
			}
		}
	}
	s.replaced.Store(replaced)
	if leader == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.o.Timeout)
	defer cancel()
	a, err := s.callVoter(ctx, leader, rpcRequest{Op: opLoad}) // a deposed leader cannot serve it
	return err == nil && a.provesReplaced(s.address(), own)
}

// replaces reports whether the responder's log has another id for the voter at addr.
func (a rpcResponse) replaces(addr string) bool {
	return slices.ContainsFunc(a.Voters, func(v string) bool {
		return voterName(v) == voterName(addr) && v != addr
	})
}

// provesReplaced reports whether a response to opLoad shows that the voter at addr, whose own view
// is own, no longer counts in its log. Ids are random, so a common one identifies the log.
func (a rpcResponse) provesReplaced(addr string, own rpcResponse) bool {
	sameLog := slices.ContainsFunc(a.Voters, func(v string) bool {
		return slices.Contains(own.Voters, v)
	})
	return a.Code == "" && sameLog && a.replaces(addr)
}

// Votes reports whether this voter has joined the token log, and has no sign of having been
// replaced in it. It does not wait for Raft.
func (s *Store) Votes() bool { return s.Started() && !s.replaced.Load() }
