//go:build integration

package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// The archive contains records that a promotion has discarded. A node seeded with them quarantines
// them and ends up with the active's history (R9, R15).
func TestSeedOfAnotherHistory(t *testing.T) {
	for _, applied := range []bool{false, true} { // whether the backup is after the divergence
		bubble.Run(t, fmt.Sprintf("backup=%t", applied), func(t *testing.T) {
			store, _ := newDirStore(t)
			c := newCluster(t, 0, func(name string, o *Options) {
				if name != "b" {
					o.Archive.Store, o.Archive.Interval, o.Archive.Seed = store, 10*time.Millisecond, "archive"
				}
			}, "a", "b", "c")
			c.start()
			c.promote("a")
			c.waitSettled("a")
			c.stop("c")
			c.disks["c"] = vfs.NewMem()
			a := c.nodes["a"]
			a.load(t, 300)
			c.waitSettled("a")
			if !applied {
				a.backup(t)
			}
			c.stop("b")
			a.mustSet("given up")
			if applied {
				a.backup(t)
			}
			a.waitArchived(t, a.logEnd().LSN)
			c.stop("a")
			c.start("b")
			b := c.nodes["b"]
			until(t, func() error {
				_, err := b.promote(admin.PromoteRequest{AllowDataLoss: true})
				return err
			})
			b.mustSet("of b")
			c.start("c")
			s := c.waitSeededDegraded(t, "b")
			n := c.nodes["c"]
			if got := n.get("given up") + n.get("of b"); got != "of b" {
				t.Errorf("c has %q", got)
			}
			want := "archive"
			if applied {
				want = "b"
			}
			if s.From != want {
				t.Errorf("seed %+v, want it from %s", s, want)
			}
			if saved := n.nodeStatus().Diverged; saved == 0 && !applied {
				t.Error("what the active does not have was not kept (R9)")
			}
		})
	}
}

// waitSeededDegraded is like waitSeeded, for a cluster with one node down.
func (c *cluster) waitSeededDegraded(t *testing.T, active string) admin.SeedStatus {
	t.Helper()
	until(t, func() error {
		x, y := c.nodes[active].localDigest(t), c.nodes["c"].localDigest(t)
		s := c.nodes["c"].nodeStatus().Seed
		if x.Hash != y.Hash || s == nil || s.Running || !c.nodes["c"].isVoter() {
			return fmt.Errorf("%+v, %+v, seed %+v", x, y, s)
		}
		return nil
	})
	return *c.nodes["c"].nodeStatus().Seed
}

// A running standby replaces a wrong state from the archive while it keeps acking and voting. Its
// log is unchanged (R1, R11).
func TestReseedFromArchive(t *testing.T) {
	for _, tc := range []struct {
		name   string
		budget int64 // log budget; decides whether the log reaches back to the backup
	}{{"own log", 1 << 30}, {"archived log", 128 << 10}} {
		bubble.Run(t, tc.name, func(t *testing.T) {
			store, _ := newDirStore(t)
			c := startThreeNodes(t, func(name string, o *Options) {
				withSmallLog(tc.budget)(name, o)
				o.Archive.Store, o.Archive.Interval = store, 10*time.Millisecond
			})
			a := c.nodes["a"]
			a.load(t, 2000)
			a.backup(t)
			a.mustPut(t, "m000001", "changed")
			a.fillArchived(t, 512<<10)
			c.waitSettled("a")
			a.waitArchived(t, a.logEnd().LSN)
			c.stop("b")
			c.tamperRow("b", "\x01m000777", "\x00\x00planted")
			c.start("b")
			c.waitSettled("a")
			b := c.nodes["b"]
			end := b.logEnd()
			r := b.reseed(t, admin.ReseedRequest{Archive: true, Only: true})
			if r.From != "archive" || r.Applied.LSN < r.Position.LSN || r.Note != "" {
				// The node applies only what it knows to be committed. The comparison below waits
				// for the rest.
				t.Fatalf("%+v", r)
			}
			if tc.budget < 1<<30 && b.logStart().LSN <= r.Position.LSN-1 && b.logStart().LSN == 0 {
				t.Errorf("the log was not trimmed: %s", b.logStart())
			}
			if !b.isVoter() || b.logEnd().LSN < end.LSN {
				t.Errorf("voter %t, log to %s, was %s", b.isVoter(), b.logEnd(), end)
			}
			a.expectReplicasEqual(t)
			if got := b.get("m000777") + b.get("m000001"); got != "m000777changed" {
				t.Errorf("b has %q", got)
			}
			if s := b.nodeStatus().Seed; s == nil || s.From != "archive" || s.Snapshot != r.Backup {
				t.Errorf("status %+v", s)
			}
		})
	}
}

// A reseed does not advance a lagged standby beyond its delay.
func TestReseedOfLagged(t *testing.T) { bubble.Test(t, testReseedOfLagged) }
func testReseedOfLagged(t *testing.T) {
	store, _ := newDirStore(t)
	c := startThreeNodes(t, func(name string, o *Options) {
		laggedC(name, o)
		o.Archive.Store, o.Archive.Interval, o.Archive.Seed = store, 10*time.Millisecond, "archive"
	})
	a, lag := c.nodes["a"], c.nodes["c"]
	a.load(t, 100)
	c.waitSettled("a")
	a.backup(t)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if _, err := admin.Reseed.Run(ctx, lag.api(), admin.ReseedRequest{Archive: true, Only: true}, ignore); !refused(err) {
		t.Fatalf("a backup that is ahead of the delay: %v", err)
	}
	if at := lag.applied().LSN; at >= a.applied().LSN {
		t.Errorf("the lagged standby has applied LSN %d", at)
	}
}
