//go:build integration

package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"repld/failover"
	"repld/failover/tokentest"
)

// beginAnew runs a quorum recovery on a surviving voter, as an operator would.
func (c *cluster) beginAnew(name, holder string) {
	c.t.Helper()
	st, _, err := c.get(name).token.current()
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := c.get(name).BeginAnew(ctx, tokentest.Next(st.Record.Epoch+1000, holder)); err != nil {
		c.t.Fatal(err)
	}
}

// waitForRecord waits until a voter's local replica has rec.
func (c *cluster) waitForRecord(name string, rec failover.Record) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if _, err := c.get(name).Watch(ctx, rec.Rev-1); err != nil {
		c.t.Fatal(err)
	}
}

// waitForAway waits until a voter reports the given voters as away.
func (c *cluster) waitForAway(at string, want ...string) {
	c.t.Helper()
	c.until(func() error {
		if got := c.get(at).Away(); !slices.Equal(got, want) {
			return fmt.Errorf("%s says that %v are away, want %v", at, got, want)
		}
		return nil
	})
}

// One of three voters survives. Quorum recovery starts a new log that keeps the token's history and
// survives a restart. The other voters rejoin when they return, and discard what they committed on
// their own.
func TestBeginAnew(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	first := c.set(c.leader(), "a")
	c.waitForRecord("b", first)
	c.kill("a")
	c.kill("c")

	c.beginAnew("b", "b")
	c.waitForAway("b", "a", "c")
	rec := c.set("b", "b")
	if rec.Rev != first.Rev+2 || rec.Epoch != first.Epoch+1001 || len(rec.History) != 2 {
		t.Fatalf("after a new beginning and one more epoch the token is %+v, before it was %+v", rec, first)
	}
	c.kill("b")
	c.start("b")
	c.waitAllLoad(rec)

	// The other two are a majority of the old log, and continue it while they cannot reach b.
	c.isolate("b")
	c.start("a", "c")
	if old := c.set(c.leader(), "c"); old.Epoch >= rec.Epoch {
		t.Fatalf("the old log went on with epoch %d", old.Epoch)
	}
	c.heal("b")
	c.waitForAway("b")
	c.waitAllLoad(rec)
	for _, n := range c.names {
		c.until(func() error {
			if v := c.get(n).Status().Voters; !slices.Equal(v, c.names) {
				return fmt.Errorf("%s knows the voters %v", n, v)
			}
			return nil
		})
	}
	c.kill("b") // b is only one of three voters again
	c.waitAllLoad(rec)
	c.set(c.leader(), "c")
}

// A voter with a new disk joins the newest branch, even if another voter still has the old log.
func TestNewDiskJoinsBranch(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	c.set(c.leader(), "a")
	c.kill("a")
	c.kill("c")
	c.beginAnew("b", "b")
	rec := c.set("b", "b")
	c.disks["c"] = newDisk(t)
	c.start("a", "c")
	c.waitForAway("b")
	c.waitAllLoad(rec)
}

// Running quorum recovery on both sides of a partition is an operator error. Neither side yields
// automatically.
func TestTwoBranches(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	c.set(c.leader(), "a")
	c.kill("c")
	c.isolate("a")
	c.beginAnew("a", "a")
	c.beginAnew("b", "b")
	c.heal("a")
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := c.get("a").adoptBranch(ctx, c.get("b").branch()); !errors.Is(err, failover.ErrInvalid) {
		t.Fatalf("a takes the branch of b: %v", err)
	}
	c.waitForAway("a", "b", "c")
	c.waitForAway("b", "a", "c")
}

// A quorum recovery that would lower the epoch is rejected without side effects.
func TestBeginAnewIsSuccessor(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c")
	c.start("a", "b", "c")
	rec := c.set(c.leader(), "a")
	c.waitForRecord("b", rec)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := c.get("b").BeginAnew(ctx, tokentest.Next(rec.Epoch, "b")); !errors.Is(err, failover.ErrConflict) {
		t.Fatalf("a second holder of epoch %d: %v", rec.Epoch, err)
	}
	c.waitAllLoad(rec)
}
