//go:build integration

package node

import (
	"context"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// R11, R23: a directory that its peer refuses is not promoted beside that peer.
func TestHistoryRefusedNodeIsNotPromoted(t *testing.T) {
	bubble.Run(t, "replaced", func(t *testing.T) {
		c := runningPair(t, nil)
		c.stop("b")
		old := c.disks["b"]
		c.disks["b"] = vfs.NewMem()
		c.start("b")
		c.waitSettled("a")
		time.Sleep(time.Second)
		c.stop("b")
		c.disks["b"] = old
		c.start("b")
		c.nodes["b"].waitForAlarmText("was replaced")
		c.nodes["b"].refusesPromotion("not a voter")
	})
	bubble.Run(t, "restored", func(t *testing.T) {
		c := runningPair(t, nil)
		c.stop("b")
		c.disks["b"] = vfs.NewMem()
		c.runAlone("b", "restored")
		if _, err := failover.NewHistory(c.disks["b"], defaultGroupDir); err != nil {
			t.Fatal(err)
		}
		c.start("b")
		c.nodes["b"].refusesPromotion("was restored")
	})
}

// R6, R23: a token store proves nothing about epochs that it did not grant.
func TestHistoryTokenStore(t *testing.T) {
	for name, next := range map[string]*vfs.MemFS{"new folder": vfs.NewMem(), "private": nil} {
		bubble.Run(t, name, func(t *testing.T) {
			folder := vfs.NewMem()
			c := runningPair(t, tokenFolder(t, &folder))
			c.stop("b")
			c.nodes["a"].mustPromote(admin.PromoteRequest{Sync: new(0)})
			c.nodes["a"].mustSet("alone")
			c.stop("a")
			folder = next
			c.start("b")
			c.nodes["b"].refusesPromotion("another token store")
			c.start("a")
			c.promote("b")
			c.nodes["b"].mustHave("alone")
		})
	}
	bubble.Run(t, "of another history", func(t *testing.T) {
		var folder *vfs.MemFS
		other := newCluster(t, 0, tokenFolder(t, &folder), "a")
		other.runAlone("a", "other")
		folder = vfs.NewMem()
		id := runningPair(t, tokenFolder(t, &folder)).oneHistory()
		other.startAlone("a").refusesPromotion(id)
	})
	bubble.Run(t, "missing volume", func(t *testing.T) {
		folder := vfs.NewMem()
		c := newCluster(t, 0, tokenFolder(t, &folder), "a")
		c.runAlone("a", "kept")
		c.disks["a"] = vfs.NewMem()
		c.startAlone("a").waitForAlarmText("--bootstrap")
	})
	bubble.Run(t, "deposed active", func(t *testing.T) {
		folder := vfs.NewMem()
		c := runningPair(t, tokenFolder(t, &folder))
		c.network.partition()
		c.nodes["b"].mustPromote(admin.PromoteRequest{Sync: new(0)})
		a := c.nodes["a"]
		if r, err := a.promote(admin.PromoteRequest{}); err == nil {
			t.Errorf("promote succeeds: %+v", r)
		}
		if r, err := admin.Switchover.Run(t.Context(), a.api(), admin.SwitchoverRequest{To: "a"}, ignore); err == nil {
			t.Errorf("switchover succeeds: %+v", r)
		}
	})
}

// R6: promote --sync 0 is interrupted while the standby is silent but not yet suspected.
func TestInterruptedSyncChange(t *testing.T) {
	isolated := func(t *testing.T) *testNode {
		f := newLAN()
		a := runningPair(t, func(name string, o *Options) {
			o.Listen, o.Dial = f.listen(name), f.dialer(name)
			// The set is then checked often, also before the silent connection times out.
			o.Sync.ShrinkAfter = 100 * time.Millisecond
			o.Heartbeat.Suspect = 3 * time.Second // longer than promote waits for the standby
		}).nodes["a"]
		f.isolate("a", "b")
		return a
	}
	interrupted := func(t *testing.T) *testNode {
		a := isolated(t)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if _, err := a.Promote(ctx, admin.PromoteRequest{Sync: new(0)}); err == nil {
			t.Fatal("the sync set changed without the standby")
		}
		return a
	}
	bubble.Run(t, "then demoted", func(t *testing.T) {
		a := interrupted(t)
		if _, err := admin.Demote.Run(t.Context(), a.api(), admin.DemoteRequest{}, ignore); err != nil {
			t.Fatal(err)
		}
		a.refusesPromotion("1 of [b]")
	})
	continuesAlone := func(t *testing.T, a *testNode) {
		a.mustPromote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: true})
		time.Sleep(time.Second) // the set must not grow back to the silent standby
		start := time.Now()
		if err := a.set("alone", "1"); err != nil || time.Since(start) > time.Second {
			t.Fatalf("the write took %v of simulated time: %v", time.Since(start), err)
		}
	}
	bubble.Run(t, "then repeated with consent", func(t *testing.T) { continuesAlone(t, interrupted(t)) })
	bubble.Run(t, "with consent at once", func(t *testing.T) { continuesAlone(t, isolated(t)) })
}
