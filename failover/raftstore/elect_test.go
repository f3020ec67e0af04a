//go:build integration

package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"repld/failover/tokentest"
)

// elect forces the first election instead of waiting for Raft's timeout.
func (c *cluster) elect() {
	c.t.Helper()
	c.until(func() error {
		for _, n := range c.names {
			if c.get(n).raft.Load() == nil {
				return fmt.Errorf("%s does not take part yet", n)
			}
		}
		return nil
	})
	c.get("a").LeaderGone(Gone{Voter: "nobody", Proof: true})
	c.leader()
}

// A leader that is known to be gone is replaced before Raft's timeout, even if the preferred
// successor lacks the last committed entry. On a slow machine both voters may campaign and need the
// timeout, but that must be rare.
func TestLeaderGone(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	var timeouts atomic.Int64
	c.tune = func(o *Options) {
		o.Election = 5 * time.Second
		o.Logger = slog.New(&counter{Handler: slog.DiscardHandler, n: &timeouts, what: "raft: heartbeat timeout reached, starting"})
	}
	c.start("a", "b", "c")
	c.elect()
	const rounds = 8
	for range rounds {
		old := c.leader()
		rec := c.set(c.follower(old), old)
		c.kill(old)
		for _, n := range c.names {
			if v := c.get(n); v != nil {
				v.LeaderGone(Gone{Voter: old, Proof: true})
			}
		}
		leader := c.leader() // the first survivor, unless only the other has the last entry
		c.waitAllLoad(rec)
		c.set(leader, "x")
		c.start(old)
	}
	if n := timeouts.Load(); n > rounds/2 {
		t.Fatalf("raft's own timeout was needed %d times in %d rounds", n, rounds)
	}
}

// A candidate does not ask another voter to campaign, because Raft is slow to recover from a split
// vote. Voters may disagree on the successor, since a returning one may not know the token's holder
// yet.
func TestCandidateStartsNoRival(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	var asked atomic.Int64
	c.tune = func(o *Options) {
		o.Election = 10 * time.Second
		o.Prefer = func(n string) bool { return n != o.Node } // anybody but itself
		o.Connected = func(string) bool { return true }
		dial := o.Dial
		o.Dial = func(ctx context.Context, voter, kind string) (net.Conn, error) {
			if kind == KindCall {
				asked.Add(1)
			}
			return dial(ctx, voter, kind)
		}
	}
	c.start("a", "b", "c")
	c.elect()
	gone := Gone{Voter: c.leader(), Proof: true}
	name := c.follower(gone.Voter)
	v := c.get(name)
	for _, n := range c.names { // all others, so that the candidate cannot win
		if n != name {
			c.kill(n)
		}
	}
	c.until(func() error { return v.handleElect(gone) })
	c.until(func() error {
		if s := v.raft.Load().State(); s != raft.Candidate {
			return fmt.Errorf("%s is %v", name, s)
		}
		return nil
	})
	before := asked.Load()
	if err := v.replaceLeader(t.Context(), gone); err != nil {
		t.Fatal(err)
	}
	if n := asked.Load() - before; n != 0 {
		t.Fatalf("a candidate asked another voter %d times to stand", n)
	}
}

// A returning voter is used immediately, however long it was down. Without the third voter, nothing
// could commit during Raft's backoff.
func TestReturnedVoterCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		var failures atomic.Int64
		c.tune = func(o *Options) {
			o.Logger = slog.New(&counter{Handler: slog.DiscardHandler, n: &failures, what: "raft: failed to appendEntries to"})
		}
		c.start("a", "b", "c")
		leader := c.leader()
		away := c.follower(leader)
		c.kill(away)
		for range 40 {
			c.set(leader, "x")
		}
		c.start(away)
		for _, n := range c.names {
			if n != leader && n != away {
				c.kill(n)
			}
		}
		c.set(leader, "y")
		if n := failures.Load(); n > 1 {
			t.Fatalf("raft gave %d deliveries up: it rests longer after each", n)
		}
	})
}

// counter counts messages that begin with what.
type counter struct {
	slog.Handler
	n    *atomic.Int64
	what string
}

func (c *counter) Enabled(context.Context, slog.Level) bool { return true }

func (c *counter) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, c.what) {
		c.n.Add(1)
	}
	return nil
}

// A Load triggers an election itself if there is no session with the leader.
func TestLoadReplacesLostLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	old := c.leader()
	rec := c.set(old, "x")
	c.kill(old)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if got, err := c.get(c.follower(old)).Load(ctx); err != nil || got.Rev != rec.Rev {
		t.Fatalf("load after the leader's end: %+v, %v", got, err)
	}
}

// A report without proof does not depose a leader that this voter has recently heard from.
func TestLeaderHeardIsNotGone(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.tune = func(o *Options) { o.Election = 10 * time.Second }
	c.start("a", "b", "c")
	c.elect()
	leader := c.leader()
	c.set(leader, "x") // all voters have just heard from the leader
	other := c.get(c.follower(leader))
	if err := other.handleElect(Gone{Voter: leader}); !errors.Is(err, errRetry) {
		t.Fatalf("a leader that was heard is replaced: %v", err)
	}
	if err := other.handleElect(Gone{Voter: other.o.Node, Proof: true}); !errors.Is(err, errRetry) {
		t.Fatalf("a voter believes that it is gone itself: %v", err)
	}
	if got := c.leader(); got != leader {
		t.Fatalf("%s leads, want %s", got, leader)
	}
}

// A request to an unresponsive leader moves to the next one, and the retried command takes effect
// only once.
func TestRequestFollowsTheLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	old := c.leader()
	through := c.get(c.follower(old))
	rec := c.set(old, "x")
	c.freeze(old)
	type result struct {
		rev uint64
		err error
	}
	done := make(chan result, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		got, err := through.CompareAndSet(ctx, rec.Rev, tokentest.Next(rec.Epoch+1, "y"))
		done <- result{got.Rev, err}
	}()
	if got := <-done; got.err != nil || got.rev != rec.Rev+1 {
		t.Fatalf("set while the leader stands still: rev %d, %v; want %d", got.rev, got.err, rec.Rev+1)
	}
	c.thaw(old)
}
