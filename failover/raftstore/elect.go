package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Gone describes the failure of another voter.
type Gone struct {
	Voter string // its name
	Proof bool   // its process is known to be dead; otherwise it has timed out
}

// LeaderGone reports a failed voter from the node's failure detector. If that voter leads the token
// log, an election starts immediately, because a promotion needs a leader. Raft alone would wait
// for an election timeout, and for another after a split vote. All voters choose the same
// successor, so there is only one candidate.
//
// LeaderGone does not block. A false report costs only a change of leader.
func (s *Store) LeaderGone(g Gone) {
	if !s.beginOperation() {
		return
	}
	go func() {
		defer s.lifecycle.streams.Done()
		ctx, cancel := context.WithTimeout(s.ctx, s.o.Election)
		defer cancel()
		if err := s.replaceLeader(ctx, g); err != nil {
			s.o.Logger.Debug("no successor for the leader of the token log", "leader", g.Voter, "error", err)
		}
	}()
}

// campaignStagger is how long a voter lets the next better one campaign before it does so itself.
// The better one may lose, because its log may lack the last committed entry.
const campaignStagger = 100 * time.Millisecond

// replaceLeader asks the best remaining voter to campaign. This voter campaigns after a delay that
// depends on its rank, if there is still no leader.
func (s *Store) replaceLeader(ctx context.Context, g Gone) error {
	r := s.raft.Load()
	if r == nil || !s.leaderIsGone(r, g) || r.State() == raft.Candidate {
		// A second candidate would split the vote.
		return nil
	}
	order := s.leaderCandidates(r, g.Voter)
	if len(order) == 0 {
		return errors.New("no voter is left")
	}
	var err error
	began := time.Now()
	if first := order[0]; first != s.o.Node {
		// Raft's own timer must not split the vote while that voter is still storing its candidacy.
		s.trans.Load().yieldUntil.Store(new(time.Now().Add(s.electionTimeOf(first))))
		var a rpcResponse
		if a, err = s.callVoter(ctx, first, rpcRequest{Op: opElect, ID: g.Voter, Proof: g.Proof}); err == nil {
			err = a.err(first)
		}
	}
	// That voter announces its victory a round trip after its response. This one may also still be
	// storing its vote.
	stagger := campaignStagger + time.Since(began) + s.electionTimeOf(s.o.Node)
	turn := time.NewTimer(stagger * time.Duration(slices.Index(order, s.o.Node)))
	defer turn.Stop()
	select {
	case <-turn.C:
	case <-ctx.Done():
		return errors.Join(err, context.Cause(ctx))
	}
	if !s.leaderIsGone(r, g) {
		return err
	}
	return errors.Join(err, s.campaign(r))
}

// leaderIsGone reports whether this voter knows no leader other than g.Voter and agrees that it has
// failed.
func (s *Store) leaderIsGone(r *raft.Raft, g Gone) bool {
	_, id := r.LeaderWithID()
	if leader := voterName(string(id)); leader != "" && leader != g.Voter || g.Voter == s.o.Node {
		return false
	}
	return r.State() != raft.Leader && (g.Proof || time.Since(r.LastContact()) > s.o.Election/2)
}

// leaderCandidates returns the reachable voters other than exclude, best first, including this one.
// Voters with the same connectivity compute the same order.
func (s *Store) leaderCandidates(r *raft.Raft, exclude string) (names []string) {
	for _, v := range s.servers(r) {
		name := voterName(string(v.ID))
		if v.Suffrage == raft.Voter && name != exclude && (name == s.o.Node || s.o.Connected(name)) {
			names = append(names, name)
		}
	}
	st, _, _ := s.token.current()
	rank := func(n string) int {
		switch {
		case s.o.Condition(n).Slow():
			return 3
		case s.o.Prefer(n):
			return 0
		case n != st.Record.Holder:
			return 1
		}
		return 2
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b)) })
	return names
}

// campaign makes this voter a candidate immediately. Raft has no API for that, so the voter sends
// itself the TimeoutNow request of a leadership transfer.
func (s *Store) campaign(r *raft.Raft) error {
	if r.State() != raft.Follower {
		return nil // already a candidate or leader
	}
	s.o.Logger.Info("the leader of the token log is gone; starting an election")
	s.adaptTimeouts(r)
	self := s.address()
	trans := s.trans.Load()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: trans.EncodePeer(raft.ServerID(self), raft.ServerAddress(self))}
	return trans.TimeoutNow(raft.ServerID(self), raft.ServerAddress(self), &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
}

// handleElect handles another voter's request to campaign in place of a failed leader.
func (s *Store) handleElect(g Gone) error {
	r := s.raft.Load()
	if r == nil {
		return errRetry
	}
	if !s.leaderIsGone(r, g) {
		return fmt.Errorf("%w: this voter sees %s as alive, or as no longer the leader", errRetry, g.Voter)
	}
	return s.campaign(r)
}

// dial calls Options.Dial, or returns an in-process pipe if voter is this node.
func (s *Store) dial(ctx context.Context, voter, kind string) (net.Conn, error) {
	if voter != s.o.Node {
		return s.o.Dial(ctx, voter, kind)
	}
	a, b := net.Pipe()
	go s.Handle(voter, kind, b)
	return a, nil
}
