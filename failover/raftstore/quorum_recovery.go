package raftstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"repld/failover"
	"repld/internal/base/quiesce"
)

// recoveryBranch identifies a token log by the quorum recoveries that led to it. It lists the id of
// the recovering voter of each, oldest first, and is empty for a log that has never lost its
// quorum.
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
type recoveryBranch []string

// descendsFrom reports whether b results from old by one or more quorum recoveries.
func (b recoveryBranch) descendsFrom(old recoveryBranch) bool {
	return len(b) > len(old) && slices.Equal(b[:len(old)], old)
}

func (b recoveryBranch) String() string { return "[" + strings.Join(b, " ") + "]" }

// branchSwitch is a request to replace the current log with another one.
type branchSwitch struct {
	to     state
	rejoin bool // the branch stays, and only the id changes
	done   chan error
}

// BeginAnew recovers from a permanent loss of quorum by starting a new log with this node as its
// only voter. first is the initial token and must be a valid successor of the current one.
// BeginAnew is meant for an operator who knows that a majority of the voters is gone. The caller
// must check that no other voter responds.
func (s *Store) BeginAnew(ctx context.Context, first failover.Record) error {
	was, _, err := s.token.current()
	if err != nil {
		return err
	}
	if first, err = failover.Advance(was.Record, was.Record.Rev, first); err != nil {
		return err
	}
	id := newJournalID()
	next := state{ID: id, Branch: append(slices.Clone(s.branch()), id)}
	if next.Snapshot, err = initialSnapshot(address(s.o.Node, id), tokenState{Record: first, Index: 1}); err != nil {
		return err
	}
	s.o.Logger.Warn("quorum recovery: starting a new token log with this node as its only voter", "branch", next.Branch, "epoch", first.Epoch)
	return s.requestBranchSwitch(ctx, next)
}

// initialSnapshot returns the first snapshot of a log with one voter.
func initialSnapshot(voter string, t tokenState) (*snapshot, error) {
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
func (s *Store) branch() (b recoveryBranch) {
	s.journal.view(func(st *state) { b = st.Branch })
	return b
}

// adoptBranch abandons the current log for its descendant b, which this voter then asks to join.
func (s *Store) adoptBranch(ctx context.Context, b recoveryBranch) error {
	own := s.branch()
	switch {
	case slices.Equal(b, own):
		return nil
	case !b.descendsFrom(own):
		return fmt.Errorf("%w: quorum recovery was run on both sides: the token log is on branch %s there and %s here", failover.ErrInvalid, b, own)
	}
	s.o.Logger.Warn("another node has run a quorum recovery; discarding the old token log", "branch", b)
	return s.requestBranchSwitch(ctx, state{ID: newJournalID(), Branch: b})
}

// requestBranchSwitch asks Run to replace the current log, and waits for the result.
func (s *Store) requestBranchSwitch(ctx context.Context, to state) error {
	t := branchSwitch{to: to, done: make(chan error, 1)}
	select {
	case s.branchSwitches <- t:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.ctx.Done():
		return failover.ErrClosed
	}
	return <-t.done
}

// switchBranch replaces the current log. It shuts Raft down first, so that the old instance cannot
// write to the journal after the new state is stored.
func (s *Store) switchBranch(t branchSwitch) error {
	s.lifecycle.Lock() // synchronizes with trackFuture
	r := s.raft.Swap(nil)
	s.lifecycle.Unlock()
	if r != nil {
		s.drainFutures()
		if err := r.Shutdown().Error(); err != nil {
			return err
		}
	}
	// After a duplicate request, Raft restarts with the same journal.
	if t.rejoin || recoveryBranch(t.to.Branch).descendsFrom(s.branch()) {
		if err := s.journal.commit(journalChange{State: &t.to}); err != nil {
			return err
		}
	}
	s.token.reset()
	s.admitted.Clear()
	_ = s.layer.Swap(newStreamLayer(s.address(), s.dial)).Close() // never fails
	s.notifyLeaderChange()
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
		if _, welcome := s.admitted.Load(v); !in[v] && !welcome {
			names = append(names, v)
		}
	}
	slices.Sort(names)
	return names
}

// announceInterval is how often excluded voters are contacted.
const announceInterval = 500 * time.Millisecond

// announceBranch notifies reachable excluded and silent voters of the current branch until ctx
// ends.
func (s *Store) announceBranch(ctx context.Context) {
	t := s.o.Bell.Ticker(announceInterval, quiesce.Interval)
	defer t.Stop()
	lastError := map[string]string{}
	var replacedSince map[string]time.Time
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		var all sync.WaitGroup
		var mu sync.Mutex
		var stale []string
		earlier := replacedSince
		replacedSince = map[string]time.Time{}
		for _, v := range append(s.Away(), s.silentVoters()...) {
			if !s.o.Connected(v) {
				continue
			}
			all.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, s.o.Timeout)
				defer cancel()
				err := s.announceTo(ctx, v)
				mu.Lock()
				defer mu.Unlock()
				if errors.Is(err, errReplaced) {
					replacedSince[v] = cmp.Or(earlier[v], time.Now())
					if time.Since(replacedSince[v]) < s.o.Timeout/2 {
						return // it may still rejoin automatically
					}
				}
				if err != nil {
					stale = append(stale, v)
				}
				if err != nil && lastError[v] != err.Error() {
					lastError[v] = err.Error()
					s.o.Logger.Warn("a node cannot vote with the token log that it has: stop it, move its directory token/raft away and start it again", "voter", v, "error", err)
				}
			})
		}
		all.Wait()
		slices.Sort(stale)
		s.stale.Store(new(slices.Compact(stale)))
	}
}

// announceTo notifies one voter of the current branch. It returns an error only if that voter
// cannot vote with its journal.
func (s *Store) announceTo(ctx context.Context, voter string) error {
	a, err := s.callVoter(ctx, voter, rpcRequest{Op: opBranch, Branch: s.branch()})
	if err != nil {
		s.o.Logger.Debug("could not announce the branch of the token log", "voter", voter, "error", err)
		return nil
	}
	own := s.helloResponse()
	if !slices.Equal(a.Branch, own.Branch) {
		if a.Code == codeInvalid && !recoveryBranch(a.Branch).descendsFrom(own.Branch) {
			return a.err(voter)
		}
		return nil
	}
	// A replaced voter is not readmitted: it has forgotten votes, or has an unrelated log (R11).
	if a.Started && own.replaces(address(voter, a.ID)) {
		return fmt.Errorf("journal %s: %w", a.ID, errReplaced)
	}
	return nil
}

// filterByBranch deletes the answers of voters on other branches. It returns the latest of those
// branches that descends from this voter's own, if any.
func (s *Store) filterByBranch(answers map[string]rpcResponse) (later recoveryBranch) {
	own := s.branch()
	for v, a := range answers {
		if !a.Started || slices.Equal(a.Branch, own) {
			continue
		}
		delete(answers, v)
		if b := recoveryBranch(a.Branch); b.descendsFrom(own) && len(b) > len(later) {
			later = b
		}
	}
	return later
}

// newJournalID returns a random journal id.
func newJournalID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}
