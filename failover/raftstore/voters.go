package raftstore

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"repld/internal/base/doze"
)

// votersEvery is how often the leader compares the log's voters with the names that it was given.
const votersEvery = time.Second

// keepVoters has the log's voters follow the names that all nodes are given, one at a time, while this voter leads: a node that was taken out of the configuration would be one more that has to
// be alive, for a majority, and never is.
func (s *Store) keepVoters(ctx context.Context) {
	t := s.o.Bell.Ticker(max(votersEvery, s.o.Election), doze.Seldom)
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
		answers := s.askAll(ctx)
		answers[s.o.Node] = s.hello()
		var err error
		if out := surplus(names, answers[s.o.Node].Voters, answers); out != "" {
			s.o.Logger.Warn("removing a voter from the token log because it is no longer a node of the cluster", "voter", voterName(out))
			err = s.remove(ctx, r, raft.ServerID(out))
		} else if back := missing(names, answers[s.o.Node], answers, s.Away()); back != "" {
			err = s.admit(ctx, voterName(back), back)
		}
		if err != nil && ctx.Err() == nil {
			s.o.Logger.Info("could not update the voters of the token log", "error", err)
		}
	}
}

// voters are the names of those that are to vote now.
func (s *Store) voters() []string { return s.o.Voting() }

// surplus returns the address of a voter that can go: no voter that answers has its name in its configuration, and those who answer are a majority without it. Nodes get a new configuration one after the
// other, so an older one may still name it; a program that does not say whom it names does.
func surplus(names, in []string, answers map[string]answer) string {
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

// missing returns the address of a voter that took part before, was removed, and is named again. It does not ask by itself: its journal does not tell that it was removed.
func missing(names []string, own answer, answers map[string]answer, away []string) string {
	for name, a := range answers {
		addr := address(name, a.ID)
		if slices.Contains(names, name) && a.Started && slices.Equal(a.Branch, own.Branch) && !slices.Contains(own.Voters, addr) && !slices.Contains(away, name) {
			return addr
		}
	}
	return ""
}
