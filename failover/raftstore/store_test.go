//go:build integration

package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"repld/failover"
	"repld/failover/tokentest"
	"repld/test/support/faultfs"
)

func TestConformance(t *testing.T) {
	tokentest.Run(t, func(t *testing.T, n int) []failover.Store {
		c := newCluster(t, voterNames(n)...)
		c.start(c.names...)
		c.leader()
		var out []failover.Store
		for _, name := range c.names[:n] {
			out = append(out, c.get(name).Store)
		}
		return out
	})
}

// R2, R3: the token survives the loss of any one voter at any time, the leader included, and a
// restart of all.
func TestLeaderKilled(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	for range 3 {
		leader := c.leader()
		rec := c.set(c.follower(leader), "x")
		c.kill(leader)
		c.waitAllLoad(rec)
		rec = c.set(c.follower(leader), "y")
		c.start(leader)
		c.waitAllLoad(rec)
	}
	rec := c.set("a", "z")
	for _, n := range c.names {
		c.kill(n)
	}
	c.start("c", "b") // two of three are enough
	c.waitAllLoad(rec)
}

// W1: an isolated leader serves neither reads nor writes. The others continue, and it catches up
// afterwards.
// Faults: W1 (the leader of the token log cut off)
func TestPartition(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	old := c.leader()
	before := c.set(old, "x")
	c.isolate(old)
	rec := c.set(c.follower(old), "y")
	ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
	defer cancel()
	if got, err := c.get(old).Load(ctx); err == nil {
		t.Fatalf("a voter without a majority loads %+v", got)
	}
	if _, err := c.get(old).CompareAndSet(ctx, before.Rev, tokentest.Next(before.Epoch+1, "z")); err == nil || errors.Is(err, failover.ErrConflict) {
		t.Fatalf("a voter without a majority answers: %v", err)
	}
	c.heal(old)
	c.waitAllLoad(rec)
}

// The leadership moves away from the token's holder, so losing the active requires no Raft
// election.
func TestLeadershipLeavesTheActive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		c.tune = func(o *Options) { o.Prefer = func(n string) bool { return n == "b" } }
		c.start("a", "b", "c")
		leader := c.leader()
		c.set(leader, leader)
		c.until(func() error {
			if l := c.leader(); l == leader {
				return errors.New("the active still leads")
			}
			return nil
		})
		if leader != "b" && c.leader() != "b" {
			t.Errorf("%s leads, not b, which is preferred", c.leader())
		}
		// The holder still leads if no other voter can.
		last := c.leader()
		c.set(last, "nobody")
		for _, n := range c.names {
			if n != last && n != c.follower(last) {
				c.kill(n)
			}
		}
		c.waitAllLoad(c.set(last, c.follower(last)))
	})
}

// R11: a wiped voter does not vote. The only other voter that knows the last epoch is down. The
// wiped and the outdated voter are a majority by name, but must not commit.
func TestWipedVoter(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	c.leader()
	c.set("a", "x")
	c.kill("c") // misses what follows
	rec := c.set("a", "y")
	c.kill("a")
	c.kill("b")
	c.disks["b"] = newDisk(t)
	c.start("b", "c")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for _, n := range []string{"b", "c"} {
		if got, err := c.get(n).Load(ctx); err == nil {
			t.Fatalf("%s loads %+v although nobody who votes knows epoch %d", n, got, rec.Epoch)
		}
	}
	if c.get("b").raft.Load() != nil {
		t.Fatal("a voter with a new disk takes part without having been taken in")
	}
	c.start("a") // a has the epoch, and with c forms a majority that readmits b
	c.waitAllLoad(rec)
	c.until(func() error {
		if c.get("b").raft.Load() == nil {
			return errors.New("b is not taken in")
		}
		return nil
	})
	next := c.set("b", "z")
	c.kill(c.leader())
	c.waitAllLoad(next)
}

// A voter that is started from a copy older than its id takes no entries, so the leadership must
// not be offered to it. It votes again only under a new id (R11).
func TestVoterWithPreviousID(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"new disk", "quorum recovery", "another log"} {
		t.Run(kind, func(t *testing.T) { testVoterWithPreviousID(t, kind) })
	}
}

func testVoterWithPreviousID(t *testing.T, kind string) {
	foreign := kind == "another log"
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		var advised atomic.Bool
		logger := slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if strings.Contains(a.Value.String(), "token/raft") {
				advised.Store(true)
			}
			return a
		}}))
		c.tune = func(o *Options) { o.Logger, o.Prefer = logger, func(n string) bool { return n == "a" } }
		allVote := func() error {
			in := c.get(c.leader()).helloResponse().Voters
			for _, n := range c.names {
				if own := c.get(n).address(); !slices.Contains(in, own) {
					return fmt.Errorf("%s is not among the voters %v", own, in)
				}
			}
			return nil
		}
		c.start("a", "b", "c")
		last := c.set("b", "x")
		c.waitAllLoad(last)
		oldID, oldDisk := c.get("a").address(), c.disks["a"]
		c.stop("a")
		c.disks["a"] = newDisk(t)
		if foreign {
			other := newCluster(t, c.names...)
			other.start(c.names...)
			other.waitAllLoad(other.set("a", "y"))
			oldID, oldDisk = other.get("a").address(), other.disks["a"]
			other.stop("a")
		}
		if kind == "quorum recovery" {
			c.kill("c")
			if err := c.get("b").BeginAnew(t.Context(), tokentest.Next(last.Epoch+1000, "x")); err != nil {
				t.Fatal(err)
			}
			c.start("c")
		}
		c.start("a")
		c.until(allVote)

		c.stop("a")
		c.disks["a"] = oldDisk
		leader := c.leader()
		c.start("a")
		c.set(leader, leader) // the leader now looks for a successor
		time.Sleep(10 * time.Second)
		c.set(leader, "x")
		if advised.Load() != foreign {
			t.Errorf("the operator is told to act: %v", advised.Load())
		}
		stale := func() []string { return append(c.get("b").Status().Stale, c.get("c").Status().Stale...) }
		if slices.Equal(stale(), []string{"a"}) != foreign {
			t.Errorf("stale voters: %v", stale())
		}
		if slices.Contains(c.get(leader).helloResponse().Voters, oldID) {
			t.Errorf("%s votes again", oldID)
		}
		if foreign {
			if a := c.get("a"); a.Votes() || a.address() != oldID {
				t.Errorf("%s has become %s: %+v", oldID, a.address(), a.Status())
			}
			c.stop("a")
			c.disks["a"] = newDisk(t)
			c.start("a")
		}
		c.until(allVote)
		time.Sleep(2 * announceInterval)
		if len(stale()) > 0 {
			t.Errorf("stale voters after the repair: %v", stale())
		}
		c.kill("b")
		c.waitAllLoad(c.set("a", "x"))
	})
}

// A new cluster bootstraps only after every voter has reported that it has no state.
func TestFirstStartNeedsAll(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b")
	ctx, cancel := context.WithTimeout(t.Context(), 700*time.Millisecond)
	defer cancel()
	if rec, err := c.get("a").Load(ctx); err == nil {
		t.Fatalf("two of three begin without the third: %+v", rec)
	}
	c.start("c")
	c.waitAllLoad(failover.Record{})
}

// After a crash at any point, the bootstrapping voter either has no state or knows its peers.
// Otherwise no leader could ever be elected.
func TestStoreSurvivesCrashAtFirstStart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	disk := journalDisk(t)
	c.disks["a"] = disk
	c.start("a", "b", "c")
	c.waitAllLoad(failover.Record{})
	for n := range disk.Clock().Now() + 1 {
		crashed := disk.Crash(n, faultfs.Nothing())
		if _, err := crashed.Stat("raft"); err != nil {
			continue // the directory itself was not made yet
		}
		j, err := journalOn(crashed)
		if err != nil {
			t.Fatal(err)
		}
		had, err := raft.HasExistingState(raftLog{j}, raftLog{j}, snapshotStore{j})
		if last, _ := (raftLog{j}).LastIndex(); err != nil || had != (last > 0) { // it never fails
			t.Errorf("killed before operation %d it has a state: %t, %v, and a log up to %d", n, had, err, last)
		}
		if err := j.close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDecideJoin(t *testing.T) {
	fresh := func(id string) rpcResponse { return rpcResponse{ID: id} }
	started := func(id, leader string, voters ...string) rpcResponse {
		return rpcResponse{ID: id, Started: true, Voters: voters, Leader: leader}
	}
	type as = map[string]rpcResponse
	for _, c := range []struct {
		name, self string
		answers    as
		want       joinStep
	}{
		{"all blank, first by name", "a", as{"b": fresh("2"), "c": fresh("3")}, stepBootstrap},
		{"all blank, not first", "b", as{"a": fresh("1"), "c": fresh("3")}, stepWait},
		{"one silent", "a", as{"b": fresh("2")}, stepWait},
		{"known to the log", "b", as{"a": started("1", "", "a@1", "b@self", "c@3"), "c": fresh("3")}, stepStart},
		{"known to the log, one silent", "b", as{"a": started("1", "", "a@1", "b@self", "c@3")}, stepStart},
		{"replaced", "b", as{"a": started("1", "a", "a@1", "b@old", "c@3")}, stepRequestJoin},
		{"replaced, first by name, one blank", "a", as{"b": started("2", "b", "a@old", "b@2", "c@3"), "c": fresh("3")}, stepRequestJoin},
		{"replaced, no leader", "b", as{"a": started("1", "", "a@1", "b@old", "c@3"), "c": started("3", "", "c@3")}, stepWait},
	} {
		if d := decideJoin(c.self, c.self+"@self", []string{"c", "b", "a"}, c.answers); d.step != c.want {
			t.Errorf("%s: %+v, want %d", c.name, d, c.want)
		}
	}
}
