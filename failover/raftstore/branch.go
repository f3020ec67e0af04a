package raftstore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"repld/failover"
	"repld/internal/base/doze"
)

// branch identifies a token log by the quorum recoveries that led to it. It lists the id of the
// recovering voter of each, oldest first, and is empty for a log that has never lost its quorum.
//
// A log that has permanently lost its majority cannot commit anything, not even a membership
// change. An operator then makes a surviving voter start a new log, a branch, with itself as the
// only voter. It uses a new id, so that votes in the old log are not mistaken for votes in the new
// one. A returning voter abandons the old log as soon as a voter of the new log reaches it, and
// joins like a voter with a new disk.
//
//	old log  {a@1 b@2 w@3}   a and w are gone
//	branch   {b@4}           BeginAnew on b, with epochs that the old log will not reach
//	         {b@4 w@5}       w returns, learns of the branch and joins with a new id
//
// Invariant: a voter participates in one log at a time, and moves only from a log to a descendant
// of it. Once a majority of its voters has moved, the old log cannot commit.
type branch []string

// descendsFrom reports whether b results from old by one or more quorum recoveries.
func (b branch) follows(old branch) bool {
	return len(b) > len(old) && slices.Equal(b[:len(old)], old)
}

func (b branch) String() string { return "[" + strings.Join(b, " ") + "]" }

// branchSwitch is a request to replace the current log with another one.
type turn struct {
	to   state
	done chan error
}

// BeginAnew recovers from a permanent loss of quorum by starting a new log with this node as its
// only voter. first is the initial token and must be a valid successor of the current one.
// BeginAnew is meant for an operator who knows that a majority of the voters is gone. The caller
// must check that no other voter responds.
func (s *Store) BeginAnew(ctx context.Context, first failover.Record) error {
	was, _, err := s.token.now()
	if err != nil {
		return err
	}
	if first, err = failover.Advance(was.Record, was.Record.Rev, first); err != nil {
		return err
	}
	id := newID()
	next := state{ID: id, Branch: append(slices.Clone(s.branch()), id)}
	if next.Snapshot, err = beginning(address(s.o.Node, id), tokenState{Record: first, Index: 1}); err != nil {
		return err
	}
	s.o.Logger.Warn("quorum recovery: starting a new token log with this node as its only voter", "branch", next.Branch, "epoch", first.Epoch)
	return s.turnTo(ctx, next)
}

// initialSnapshot returns the first snapshot of a log with one voter.
func beginning(voter string, t tokenState) (*snapshot, error) {
	doc, err := json.Marshal(t)
	if err != nil {
		return nil, err
	}
	servers := []raft.Server{{ID: raft.ServerID(voter), Address: raft.ServerAddress(voter)}}
	return &snapshot{Data: doc, Meta: raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: "1-1", Index: t.Index, Term: 1, Configuration: raft.Configuration{Servers: servers}, ConfigurationIndex: t.Index, Size: int64(len(doc)),
	}}, nil
}

// branch returns the branch of this voter's log.
func (s *Store) branch() (b branch) {
	s.journal.view(func(st *state) { b = st.Branch })
	return b
}

// adoptBranch abandons the current log for its descendant b, which this voter then asks to join.
func (s *Store) adopt(ctx context.Context, b branch) error {
	own := s.branch()
	switch {
	case slices.Equal(b, own):
		return nil
	case !b.follows(own):
		return fmt.Errorf("%w: quorum recovery was run on both sides: the token log is on branch %s there and %s here", failover.ErrInvalid, b, own)
	}
	s.o.Logger.Warn("another node has run a quorum recovery; discarding the old token log", "branch", b)
	return s.turnTo(ctx, state{ID: newID(), Branch: b})
}

// requestBranchSwitch asks Run to replace the current log, and waits for the result.
func (s *Store) turnTo(ctx context.Context, to state) error {
	t := turn{to: to, done: make(chan error, 1)}
	select {
	case s.turns <- t:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.ctx.Done():
		return failover.ErrClosed
	}
	return <-t.done
}

// switchBranch replaces the current log. It shuts Raft down first, so that the old instance cannot
// write to the journal after the new state is stored.
func (s *Store) change(t turn) error {
	s.life.Lock() // synchronizes with trackFuture
	r := s.raft.Swap(nil)
	s.life.Unlock()
	if r != nil {
		s.quiet()
		if err := r.Shutdown().Error(); err != nil {
			return err
		}
	}
	if own := s.branch(); !branch(t.to.Branch).follows(own) {
		return nil // duplicate request
	}
	if err := s.journal.do(change{State: &t.to}); err != nil {
		return err
	}
	s.token.forget()
	s.welcomed.Clear()
	_ = s.layer.Swap(newLayer(s.address(), s.open)).Close() // never fails
	s.leaderMoved()
	return nil
}

// Away returns the sorted names of the voters that a quorum recovery excluded and that have not
// rejoined. Majorities are computed without them.
func (s *Store) Away() (names []string) {
	r := s.raft.Load()
	if r == nil || len(s.branch()) == 0 {
		return nil
	}
	in := map[string]bool{}
	for _, v := range s.servers(r) {
		in[voterName(string(v.ID))] = true
	}
	for _, v := range s.voters() {
		if _, welcome := s.welcomed.Load(v); !in[v] && !welcome {
			names = append(names, v)
		}
	}
	slices.Sort(names)
	return names
}

// announceInterval is how often excluded voters are contacted.
const fetchEvery = 500 * time.Millisecond

// announceBranch notifies reachable excluded voters of the current branch until ctx ends.
func (s *Store) fetch(ctx context.Context) {
	t := s.o.Bell.Ticker(fetchEvery, doze.Seldom)
	defer t.Stop()
	said := map[string]string{}
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		var all sync.WaitGroup
		var mu sync.Mutex
		for _, v := range s.Away() {
			if !s.o.Connected(v) {
				continue
			}
			all.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, s.o.Timeout)
				defer cancel()
				a, err := s.call(ctx, v, question{Op: opBranch, Branch: s.branch()})
				if err == nil {
					err = a.err(v)
				}
				mu.Lock()
				defer mu.Unlock()
				if err != nil && ctx.Err() == nil && said[v] != err.Error() {
					said[v] = err.Error()
					s.o.Logger.Warn("a voter cannot switch to the recovered token log: stop it, remove its directory token/raft and start it again", "voter", v, "error", err)
				}
			})
		}
		all.Wait()
	}
}

// filterByBranch deletes the answers of voters on other branches. It returns the latest of those
// branches that descends from this voter's own, if any.
func (s *Store) onBranch(answers map[string]answer) (later branch) {
	own := s.branch()
	for v, a := range answers {
		if !a.Started || slices.Equal(a.Branch, own) {
			continue
		}
		delete(answers, v)
		if b := branch(a.Branch); b.follows(own) && len(b) > len(later) {
			later = b
		}
	}
	return later
}

// newID returns a random journal id.
func newID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}
