package node

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// newWitnessCluster returns a cluster of data nodes and the witness w, all of which store the
// token.
func newWitnessCluster(t *testing.T, k int, tune func(name string, o *Options), data ...string) *cluster {
	t.Helper()
	c := newCluster(t, k, func(name string, o *Options) {
		onRaft(o)
		for i := range o.Peers {
			if o.Peers[i].Name == "w" {
				o.Peers[i].Witness = true
			}
		}
		if tune != nil {
			tune(name, o)
		}
	}, append(data, "w")...)
	return c
}

// witness runs w until the test ends, on the disk it had before.
func (c *cluster) witness(disk vfs.FS) (w *Witness, stop func()) {
	c.t.Helper()
	o := c.options("w")
	o.FS = disk
	w, err := OpenWitness(o)
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	<-w.Ready()
	done := false
	stop = func() {
		if done {
			return
		}
		done = true
		cancel()
		if err := <-ended; err != nil {
			c.t.Errorf("witness: %v", err)
		}
	}
	c.t.Cleanup(stop)
	return w, stop
}

// With two data nodes and a witness, either data node can be promoted when the other is gone. The
// witness persists the epochs, but is never a candidate, a sync set member or a replica (R3, R5).
func TestWitness(t *testing.T) { bubble.Test(t, testWitness) }
func testWitness(t *testing.T) {
	c := newWitnessCluster(t, 1, nil, "a", "b")
	var disk vfs.FS = vfs.NewMem()
	w, stop := c.witness(disk)
	c.start("a", "b")
	c.promote("a")
	c.waitSettled("a")
	if members := c.nodes["a"].currentSyncSet().Members; len(members) != 1 || members[0] != "b" {
		t.Fatalf("members of the sync set: %v", members)
	}
	c.nodes["a"].mustSet("first")
	c.waitSettled("a")
	until(t, func() error { // leadership is kept off the active
		if l := w.raft.Status().Leader; l != "w" && l != "b" {
			return fmt.Errorf("%q leads the token log", l)
		}
		return nil
	})
	c.stop("a")
	none := 0
	if _, err := c.nodes["b"].promote(admin.PromoteRequest{Sync: &none}); err != nil {
		t.Fatal(err)
	}
	b := c.nodes["b"]
	if got := b.get("first"); got != "first" {
		t.Fatalf("an acked write is gone: %q", got)
	}
	until(t, func() error {
		if e := w.fence.Epoch(); e != b.fenceEpoch() {
			return fmt.Errorf("the witness obeys epoch %d, %s", e, c)
		}
		return nil
	})
	status := w.Status(t.Context(), false)
	if status.Active != "b" || len(status.Nodes) != 3 {
		t.Fatalf("%+v", status)
	}
	for _, n := range status.Nodes {
		if n.Node == "w" && (n.Role != admin.RoleWitness || n.Voter || n.Token == nil || len(n.Token.Voters) != 3) {
			t.Fatalf("%+v", n)
		}
	}
	if strings.Contains(strings.Join(status.AtRisk.Lossless, " "), "w") {
		t.Fatalf("a witness may be promoted? %+v", status.AtRisk)
	}
	// After a restart the witness still has its epoch and its token log.
	epoch := w.fence.Epoch()
	stop()
	again, _ := c.witness(disk)
	if again.fence.Epoch() != epoch {
		t.Fatalf("it knew epoch %d and knows %d after a restart", epoch, again.fence.Epoch())
	}
	c.start("a")
	c.waitSettled("b")
	c.waitSyncRestored("b", 1)
	if _, err := admin.Promote.Run(t.Context(), again.admin, admin.PromoteRequest{}, nil); err == nil {
		t.Fatal("a witness was promoted")
	}
	// Commands that need data are forwarded once the witness has a session.
	until(t, func() error {
		_, err := admin.Promote.Run(t.Context(), again.admin, admin.PromoteRequest{Node: "a"}, nil)
		return err
	})
	c.waitSettled("a")
}

// With policy shrink and a witness, either data node may fail. The active continues alone once the
// token log has recorded that, and the dropped standby cannot be promoted without it (R1, R5, R6).
func TestShrinkWithWitness(t *testing.T) { bubble.Test(t, testShrinkWithWitness) }
func testShrinkWithWitness(t *testing.T) {
	c := newWitnessCluster(t, 1, func(_ string, o *Options) { o.Sync.Policy = settings.PolicyShrink }, "a", "b")
	w, _ := c.witness(vfs.NewMem())
	c.start("a", "b")
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	a.mustSet("together")
	c.waitSettled("a")
	c.stop("b")
	if err := a.set("alone", "alone"); err != nil { // waits until the set is smaller
		t.Fatal(err)
	}
	if rec := a.token(); rec.Sync.K != 0 || a.currentSyncSet().K != 0 {
		t.Fatalf("recorded %s, in force %s", rec.Sync, a.currentSyncSet())
	}
	c.stop("a")
	c.start("b")
	var refused admin.PromoteResult
	until(t, func() (err error) { // as soon as b and the witness have a leader of the token log
		refused, err = c.nodes["b"].promote(admin.PromoteRequest{Plan: true})
		return err
	})
	if refused.Allowed {
		t.Fatalf("b, which misses an acked write, may be promoted: %+v", refused)
	}
	c.start("a")
	c.promote("a")
	c.waitSettled("a")
	c.waitSyncRestored("a", 1)
	if rec, err := w.raft.Load(t.Context()); err != nil || rec.Sync.K != 1 {
		t.Fatalf("recorded %s, %v", rec.Sync, err)
	}
}

// Two data nodes and a witness fail over automatically with the Raft token store.
func TestWitnessAutomatic(t *testing.T) { bubble.Test(t, testWitnessAutomatic) }
func testWitnessAutomatic(t *testing.T) {
	c := newWitnessCluster(t, 1, func(_ string, o *Options) {
		o.Failover.Mode = settings.FailoverAutomatic
		o.Failover.Startup = time.Second
		o.Sync.Policy = settings.PolicyShrink
	}, "a", "b")
	c.witness(vfs.NewMem())
	c.start("a", "b")
	first := c.waitElected(0)
	c.waitSettled(first)
	c.nodes[first].mustSet("acked")
	c.waitSettled(first)
	c.waitSyncRestored(first, 1)
	other := map[string]string{"a": "b", "b": "a"}[first]
	c.stop(first) // causes a switchover or a failover
	until(t, func() error {
		if !c.nodes[other].active() {
			return fmt.Errorf("%s is not active: %s", other, c)
		}
		return nil
	})
	if got := c.nodes[other].get("acked"); got != "acked" {
		t.Fatalf("an acked write is gone: %q", got)
	}
	c.nodes[other].mustSet("after")
}

// With policy shrink, a restarted active does not wait for a standby that needs seeding, which
// would leave the group without an active for that long.
func TestRestartBesideBlankStandby(t *testing.T) { bubble.Test(t, testRestartBesideBlankStandby) }
func testRestartBesideBlankStandby(t *testing.T) {
	c := newWitnessCluster(t, 1, func(_ string, o *Options) {
		o.Failover.Mode, o.Failover.Startup, o.Sync.Policy = settings.FailoverAutomatic, time.Second, settings.PolicyShrink
	}, "a", "b")
	c.witness(vfs.NewMem())
	c.start("a", "b")
	active := func(names ...string) (name string) {
		until(t, func() error {
			for _, name = range names {
				if c.nodes[name].active() {
					return nil
				}
			}
			return fmt.Errorf("no node is active: %s", c)
		})
		return name
	}
	first := active("a", "b")
	other := map[string]string{"a": "b", "b": "a"}[first]
	c.stop(other)
	c.nodes[first].mustSet("alone")
	until(t, func() error {
		if k := c.nodes[first].token().Sync.K; k != 0 {
			return fmt.Errorf("k is %d", k)
		}
		return nil
	})
	c.stop(first)
	c.disks[other] = vfs.NewMem()
	c.start(other)
	c.nodes[other].group.Follower.SetSuspended(true) // simulate a transfer that takes hours
	c.start(first)
	active(first)
	c.nodes[first].mustSet("still alone")
	c.nodes[other].group.Follower.SetSuspended(false)
	c.waitSyncRestored(first, 1)
}

// A witness rejects settings and directories that do not fit its role.
func TestWitnessRefusals(t *testing.T) { bubble.Test(t, testWitnessRefusals) }
func testWitnessRefusals(t *testing.T) {
	c := newWitnessCluster(t, 1, nil, "a", "b")
	o := c.options("w")
	o.FS, o.Raft = vfs.NewMem(), nil
	if _, err := OpenWitness(o); err == nil {
		t.Error("a witness without a part in the token store")
	}
	c.start("a")
	c.stop("a")
	o = c.options("w")
	o.FS, o.Name = c.disks["a"], "a"
	if w, err := OpenWitness(o); err == nil {
		t.Error("a witness on the directory of a data node", w.Close())
	}
}
