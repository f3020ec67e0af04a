package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/group"
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
	"repld/test/support/bubble"
)

// onRaft selects the embedded Raft token store.
func onRaft(o *Options) { o.Raft = &group.RaftOptions{Election: 200 * time.Millisecond} }

// token retries until the node can load the token, and returns it.
func (m *testNode) token() (rec failover.Record) {
	m.t.Helper()
	until(m.t, func() (err error) {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		rec, err = m.group.Token.Load(ctx)
		return err
	})
	return rec
}

// With the Raft token store, all nodes read the same record through a manual promotion, the loss of
// the active, a second promotion and the old active's return (R2, R5, R15).
func TestRaftToken(t *testing.T) { bubble.Test(t, testRaftToken) }
func testRaftToken(t *testing.T) {
	c := startThreeNodes(t, func(_ string, o *Options) { onRaft(o) })
	c.nodes["a"].mustSet("first")
	c.waitSettled("a")
	for i, next := range []string{"b", "c", "a"} {
		last := []string{"a", "b", "c"}[i]
		c.stop(last)
		c.promote(next)
		key := fmt.Sprint("round ", i)
		c.nodes[next].mustSet(key)
		c.start(last)
		c.waitSettled(next)
		rec := c.nodes[next].token()
		if rec.Holder != next || rec.Epoch != c.nodes[next].fenceEpoch() {
			t.Fatalf("%s is active in epoch %d, the token says %+v", next, c.nodes[next].fenceEpoch(), rec)
		}
		if again := c.nodes[last].token(); again.Rev != rec.Rev || again.Holder != next {
			t.Fatalf("%s reads %+v, %s reads %+v", next, rec, last, again)
		}
	}
	until(t, func() error { // losing the active must not require a Raft election
		if r := c.nodes["a"].group.Raft.Status(); r.Leader == "a" || r.Leader == "" {
			return fmt.Errorf("leader of the token log: %q", r.Leader)
		}
		return nil
	})
}

// W3, W15: without a quorum in the token log, no node is promoted and the sync set cannot shrink.
// The active continues as long as its standbys ack.
// Faults: W3, W15 (the token log without a majority)
func TestRaftTokenLost(t *testing.T) { bubble.Test(t, testRaftTokenLost) }
func testRaftTokenLost(t *testing.T) {
	c := newCluster(t, 2, func(_ string, o *Options) {
		onRaft(o)
		o.Sync.Policy, o.Limits.CommitTimeout = settings.PolicyShrink, time.Second
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	a.mustSet("all three")
	c.waitSettled("a")
	c.stop("b")
	until(t, func() error { return a.set("two", "two") }) // waits until the set is smaller
	if rec, set := a.token(), a.currentSyncSet(); rec.Sync.K != 1 || set.K != 1 || set.Has("b") {
		t.Fatalf("recorded %s, in force %s", rec.Sync, set)
	}
	c.stop("c")
	// Without a quorum it cannot record an empty sync set, so nothing may be acked (R6).
	if err := a.set("alone", "alone"); !errors.Is(err, backend.ErrUnknown) {
		t.Fatalf("a write that nobody but the active has, and no token store knows of, is answered %v", err)
	}
	if set := a.currentSyncSet(); set.K != 1 {
		t.Fatalf("in force %s", set)
	}
	c.start("b", "c")
	c.waitSyncRestored("a", 2)
	c.waitSettled("a")
	if rec := a.token(); rec.Sync.K != 2 {
		t.Fatalf("recorded %s", rec.Sync)
	}
}
