package raftstore

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"repld/internal/base/quiesce"
)

// reconcileInterval is how often the leader compares the Raft configuration with the configured
// voters.
const reconcileInterval = time.Second

// reconcileVoters updates the Raft configuration, one voter at a time, to match the configured
// voters while this node is the leader. Otherwise a node that was removed from the configuration
// would raise the quorum without ever voting.
func (s *Store) reconcileVoters(ctx context.Context) {
	t := s.o.Bell.Ticker(max(reconcileInterval, s.o.Election), quiesce.Interval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		r := s.raft.Load()
		if r == nil || r.State() != raft.Leader {
			continue
		}
		in, names := s.servers(r), s.voters()
		if !slices.ContainsFunc(in, func(v raft.Server) bool { return !slices.Contains(names, voterName(string(v.ID))) }) && len(in) >= len(names) {
			continue
		}
		answers := s.queryVoters(ctx)
		answers[s.o.Node] = s.helloResponse()
		var err error
		if out := voterToRemove(names, answers[s.o.Node].Voters, answers); out != "" {
			s.o.Logger.Warn("removing a voter from the token log because it is no longer a node of the cluster", "voter", voterName(out))
			err = s.removeVoter(ctx, r, raft.ServerID(out))
		} else if back := voterToReadmit(names, answers[s.o.Node], answers, s.Away()); back != "" {
			err = s.admitVoter(ctx, voterName(back), back)
		}
		if err != nil && ctx.Err() == nil {
			s.o.Logger.Info("could not update the voters of the token log", "error", err)
		}
	}
}

// voters returns the names of the nodes that should currently vote.
func (s *Store) voters() []string { return s.o.Voting() }

// voterToRemove returns the address of a voter that can be removed, or "". No responding voter may
// list it, and the responders must form a majority without it. During a rolling configuration
// change some nodes may still list it. A version that does not report its list is assumed to do so.
func voterToRemove(names, in []string, answers map[string]rpcResponse) string {
	for _, addr := range in {
		gone := voterName(addr)
		if slices.Contains(names, gone) {
			continue
		}
		agree, named := 0, false
		for _, other := range in {
			a, answered := answers[voterName(other)]
			if other == addr || !answered {
				continue
			}
			agree++
			named = named || a.Names == nil || slices.Contains(a.Names, gone)
		}
		if !named && agree > (len(in)-1)/2 {
			return addr
		}
	}
	return ""
}

// voterToReadmit returns the address of a removed voter that is configured again, or "". Such a
// voter does not ask to join, because its journal does not show the removal.
func voterToReadmit(names []string, own rpcResponse, answers map[string]rpcResponse, away []string) string {
	for name, a := range answers {
		addr := address(name, a.ID)
		if slices.Contains(names, name) && a.Started && slices.Equal(a.Branch, own.Branch) && !slices.Contains(own.Voters, addr) && !slices.Contains(away, name) {
			return addr
		}
	}
	return ""
}
