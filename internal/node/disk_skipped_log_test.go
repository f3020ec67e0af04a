//go:build integration

package node

import (
	"fmt"
	"testing"
	"time"

	"repld/internal/group/repair"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// Each node has lost other frames of an old segment, so each needs the damaged log of the other.
// Faults: D8, D25 (bytes changed in segments that a start skips)
func TestSkippedSegmentsAreRepairedAfterTheStart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, withTinyFiles, "a", "b")
		c.start()
		c.promote("a")
		c.nodes["a"].fillKeys(0, 80)
		c.waitSettled("a")
		for name, offset := range map[string]int64{"a": 1500, "b": 5500} {
			path := c.nodes[name].group.Log.Segments()[1].Path
			c.stop(name)
			corruptFile(t, c.disks[name], path, offset)
		}
		c.start()
		for name, n := range c.nodes {
			until(t, func() error { return n.group.Log.VerifySkipped(0) })
			if g := n.group; g.Store.Recovery.Skipped == 0 || g.Log.Start().LSN != 0 {
				t.Errorf("%s skipped up to %d, and its log starts at %v", name, g.Store.Recovery.Skipped, g.Log.Start())
			}
		}
		c.promote("a")
		c.waitSettled("a")
		c.expectSameState("a")
	})
}

func TestLoneNodeServesAndTrimsPastOldDamage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, func(name string, o *Options) {
			withTinyFiles(name, o)
			o.WAL.RepairWait = time.Second
		}, "a")
		c.start()
		c.nodes["a"].fillKeys(0, 80)
		damaged := c.nodes["a"].group.Log.Segments()[1]
		c.stop("a")
		corruptFile(t, c.disks["a"], damaged.Path, 3000)
		c.start("a")
		c.nodes["a"].fillKeys(80, 81)
		g := c.nodes["a"].group
		until(t, func() error {
			if g.Log.Start().LSN != damaged.Last || g.Alarms.Get(repair.AlarmLog) == "" || g.Alarms.Get("scrub") != "" {
				return fmt.Errorf("the log starts at %v; scrub: %+v", g.Log.Start(), g.Scrub.Status())
			}
			return nil
		})
		c.stop("a")
		c.start("a")
		if keys := c.nodes["a"].group.NodeStatus().Keys; keys != 81 {
			t.Fatalf("%d keys, want 81", keys)
		}
	})
}

func TestScheduledCheckpointGetsItsDigestOnceListed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, func(_ string, o *Options) { o.Checkpoints.Every = time.Second }, "a")
		c.start()
		a := c.nodes["a"]
		for n := 1; n <= 2; n++ {
			a.fillKeys(n, n+1)
			until(t, func() error {
				if have := len(a.group.Store.Ring.List()); have < n {
					return fmt.Errorf("%d checkpoints", have)
				}
				return nil
			})
		}
		if older := a.group.Store.Ring.List()[1]; older.Digest != 0 {
			t.Fatalf("nobody asked for the digest of %+v", older)
		}
		until(t, func() error {
			r, err := admin.Checkpoints.Run(t.Context(), a.api(), admin.CheckpointsRequest{}, ignore)
			if err == nil && (r.Checkpoints[1].Digest == 0 || r.Checkpoints[0].Keys != 2) {
				return fmt.Errorf("%+v", r)
			}
			return err
		})
	})
}
