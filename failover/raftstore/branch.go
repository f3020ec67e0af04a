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

// A token log whose majority is lost for good can decide nothing any more, not even who its voters are. A person then has one that is left begin a new log, a
// branch: with itself as the only voter, under a new id, so that no promise made in the old log is taken for one in the new. Every other voter that comes back gives
// up the old log as soon as one of the new log's voters reaches it, and asks to be taken in like one whose disk is new (join).
//
//	old log  {a@1 b@2 w@3}    a and w are gone
//	branch   {b@4}            BeginAnew at b; the first record gives b epochs that nobody in the old log comes to
//	         {b@4 w@5}        w is back: it is told of the branch, draws a new id, is taken in
//
// Invariant: a voter takes part in one log at a time, and goes from a log to a branch of it, never back nor aside. So once a majority of the old log's voters has gone
// over, the old log can decide nothing.
//
// branch names the new beginnings that led to a log, oldest first, by the id of the voter that made each; it is empty for a log that never lost its majority.
type branch []string

// follows reports whether b is old after one or more new beginnings.
func (b branch) follows(old branch) bool {
	return len(b) > len(old) && slices.Equal(b[:len(old)], old)
}

func (b branch) String() string { return "[" + strings.Join(b, " ") + "]" }

// turn is the request to leave the present log for another one.
type turn struct {
	to   state
	done chan error
}

// BeginAnew begins a new log whose only voter is this one, with the token's record first, which has to be a successor of the present one. It is for a person who
// knows that a majority of the voters is gone for good: the caller makes sure that none of the others answers.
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

// beginning is the first snapshot of a log with one voter.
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

// branch is the one that this voter's log is on.
func (s *Store) branch() (b branch) {
	s.journal.view(func(st *state) { b = st.Branch })
	return b
}

// adopt leaves the present log for a branch of it, which this voter asks to be taken into.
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

// turnTo has Run leave the present log.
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

// change leaves the present log: nothing of it may write to the journal any more when that gets its new state.
func (s *Store) change(t turn) error {
	s.life.Lock() // against count
	r := s.raft.Swap(nil)
	s.life.Unlock()
	if r != nil {
		s.quiet()
		if err := r.Shutdown().Error(); err != nil {
			return err
		}
	}
	if own := s.branch(); !branch(t.to.Branch).follows(own) {
		return nil // it was asked twice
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

// Away are the voters that a new beginning left out and that were not taken in since, sorted: a majority is one of the others.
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

// fetchEvery is how often voters that are away are looked for.
const fetchEvery = 500 * time.Millisecond

// fetch tells voters that are away and can be reached of the branch, until ctx ends.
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

// onBranch looks at what the others say of their logs: a later branch than this voter's own is returned, and answers from other logs are dropped.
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

// newID draws the id of a journal.
func newID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}
