package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/syncset"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
	"repld/replicate"
	"repld/test/support/bubble"
	"repld/wal"
)

// currentSyncSet returns the sync set in force on an active.
func (m *testNode) currentSyncSet() (set wal.SyncSet) {
	m.group.Commit.InspectRule(func(r *replicate.CommitRule) { set, _ = r.Rule() })
	return set
}

// waitSyncRestored waits until the active's commit rule, epoch file and alarms all reflect k again.
func (c *cluster) waitSyncRestored(active string, k int) {
	c.t.Helper()
	m := c.nodes[active]
	until(c.t, func() error {
		if set, kept, alarm := m.currentSyncSet(), m.group.Fence.State().Sync(), m.alarm(syncset.AlarmDegraded); set.K != k || kept.K != k || alarm != "" {
			return fmt.Errorf("sync in force %s, recorded %s, alarm %q", set, kept, alarm)
		}
		return nil
	})
}

// A node promoted with sync 0 reports that it is degraded, and returns to the configured k when the
// standby is back (R6, R12).
func TestGrowBack(t *testing.T) { bubble.Test(t, testGrowBack) }
func testGrowBack(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) { o.Limits.CommitTimeout = 500 * time.Millisecond }, "a", "b")
	c.start()
	c.promote("a")
	c.nodes["a"].mustSet("first")
	c.waitSettled("a")
	c.stop("a")
	none := 0
	b := c.nodes["b"]
	if _, err := b.promote(admin.PromoteRequest{Sync: &none}); err != nil {
		t.Fatal(err)
	}
	b.mustSet("alone")
	until(t, func() error {
		if b.alarm(syncset.AlarmDegraded) == "" {
			return errors.New("no alarm says that fewer copies are promised than configured")
		}
		return nil
	})
	c.start("a")
	c.waitSyncRestored("b", 1)
	b.mustSet("together")
	c.waitSettled("b")
	c.stop("a")
	if err := b.set("no node acks", ""); !errors.Is(err, backend.ErrUnknown) {
		t.Fatalf("sync is 1 and the standby is gone: %v", err)
	}
}

// With policy shrink, a blocked active records the smaller sync set in the shared token before it
// continues alone. The dropped standby cannot be promoted without that active, and counts again
// once it has caught up (R1, R5, R6).
func TestShrink(t *testing.T) { bubble.Test(t, testShrink) }
func testShrink(t *testing.T) {
	shared := vfs.NewMem()
	if err := shared.MkdirAll("token", 0o700); err != nil {
		t.Fatal(err)
	}
	token, err := failover.OpenFileStore(failover.FileStoreOptions{FS: shared, Dir: "token", Shared: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = token.Close() }) // after the nodes, which use it
	recorded := func() wal.SyncSet {
		t.Helper()
		rec, err := token.Load(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		return rec.Sync
	}
	c := newCluster(t, 1, func(_ string, o *Options) { o.Token, o.Sync.Policy = token, settings.PolicyShrink }, "a", "b")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	a.mustSet("together")
	c.waitSettled("a")
	if set := recorded(); set.K != 1 {
		t.Fatalf("recorded %s", set)
	}
	c.stop("b")
	if err := a.set("alone", "alone"); err != nil { // waits until the set is smaller
		t.Fatal(err)
	}
	if set := recorded(); set.K != 0 || a.currentSyncSet().K != 0 {
		t.Fatalf("recorded %s, in force %s", set, a.currentSyncSet())
	}
	if a.group.Lease.ExpiresAt() != failover.Forever {
		t.Fatal("nobody's word is needed any more, and reads will wait for b's")
	}
	c.stop("a")
	c.start("b")
	r, err := c.nodes["b"].promote(admin.PromoteRequest{Plan: true})
	if err != nil || r.Allowed {
		t.Fatalf("b, which misses an acked write, may be promoted: %+v, %v", r, err)
	}
	c.start("a")
	c.promote("a")
	c.waitSettled("a")
	c.waitSyncRestored("a", 1)
	if set := recorded(); set.K != 1 {
		t.Fatalf("recorded %s", set)
	}
	c.nodes["a"].mustSet("again")
	c.waitSettled("a")
	c.stop("a")
	none := 0
	if _, err := c.nodes["b"].promote(admin.PromoteRequest{Sync: &none}); err != nil {
		t.Fatalf("b has all that was acked, as sync is 1 of [b]: %v", err)
	}
	b := c.nodes["b"]
	if got := b.get("alone") + b.get("again"); got != "aloneagain" {
		t.Fatalf("b has %q", got)
	}
	// a takes the token and dies before it fences any node. Until b is promoted again, it cannot
	// add a to the sync set, and reports why.
	rec, err := token.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	next := rec
	next.Epoch, next.Holder = rec.Epoch+1, "a"
	if _, err := token.CompareAndSet(t.Context(), rec.Rev, next); err != nil {
		t.Fatal(err)
	}
	c.start("a")
	until(t, func() error {
		if b.alarm(syncset.AlarmToken) == "" {
			return errors.New("no alarm")
		}
		return nil
	})
	if _, err := admin.Demote.Run(t.Context(), b.api(), admin.DemoteRequest{}, ignore); err != nil {
		t.Fatal(err)
	}
	c.promote("b")
	c.waitSyncRestored("b", 1)
	if alarm := b.alarm(syncset.AlarmToken); alarm != "" {
		t.Error(alarm)
	}
}

// The read lease depends on the sync set. When its only standby is gone, even an idle active
// shrinks the set instead of losing its lease and stepping down (R6, R14).
func TestShrinkWithoutWrites(t *testing.T) { bubble.Test(t, testShrinkWithoutWrites) }
func testShrinkWithoutWrites(t *testing.T) {
	c := newWitnessCluster(t, 1, func(_ string, o *Options) {
		o.Sync.Policy = settings.PolicyShrink
		withAutoFailover(o)
		o.Reads = settings.ReadsLinearizable
		o.Failover.StepDown = waitTimeout
	}, "a", "b")
	c.witness(vfs.NewMem())
	c.start("a", "b")
	active := c.waitElected(0)
	c.waitSyncRestored(active, 1)
	c.waitSettled(active)
	m := c.nodes[active]
	epoch := m.epoch()
	c.stop(map[string]string{"a": "b", "b": "a"}[active])
	until(t, func() error {
		if k := m.currentSyncSet().K; k != 0 {
			return fmt.Errorf("%d acks are waited for", k)
		}
		_, err := m.view("any")
		return err
	})
	if !m.active() || m.epoch() != epoch {
		t.Errorf("%s was to go on in epoch %d: %s", active, epoch, c)
	}
}
