//go:build integration

package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// expectWaitReason waits until the node's reason for not taking over contains words.
func (m *testNode) expectWaitReason(words string) {
	m.t.Helper()
	until(m.t, func() error {
		if why := m.group.Voter.WaitReason(); !strings.Contains(why, words) {
			return fmt.Errorf("%s waits because %q, not because %q", m.o.Name, why, words)
		}
		return nil
	})
}

// R2, R16: nodes switch to automatic failover one by one, the active last. The active is isolated
// while still in manual mode and keeps serving, so no node may be elected. Elections work once it
// is back as a standby.
// Faults: H11 (failover mode)
func TestModeChangedNodeByNode(t *testing.T) { bubble.Test(t, testModeChangedNodeByNode) }
func testModeChangedNodeByNode(t *testing.T) {
	changed := false
	c, f := newAutoCluster(t, func(name string, o *Options) {
		o.Sync.K = 0
		o.Failover.StepDown = 3 * time.Second
		o.Failover.MaxLossRecords = 1000
		if name == "a" && !changed {
			useManualFailover(o, 2*time.Second)
		}
	})
	c.start()
	c.promote("a")
	c.nodes["a"].mustSet("one")
	c.waitSettled("a")
	epoch := c.nodes["a"].epoch()
	f.isolate("a", "b", "c")
	for _, n := range []string{"b", "c"} {
		c.nodes[n].expectWaitReason("stop it, then run replctl promote")
	}
	c.nodes["a"].mustSet("two")
	c.stop("b")
	c.start("b")
	if m := c.nodes["b"].group.Members.Get(); m.Holder != "a" || m.Leased {
		t.Errorf("after a restart b goes by the terms %+v", m)
	}
	f.heal()
	c.waitSettled("a")

	changed = true
	c.stop("a")
	c.start("a")
	next := c.waitElected(epoch)
	c.waitSettled(next)
	c.nodes[next].mustSet("three")
}

// R2, R16: a cluster grows from three nodes to five. A partition separates a and b, which have the
// old peer list, from c and the new nodes. Node a holds its lease with two of three, so three of
// five must not elect another node.
// Faults: H11 (the list of peers)
func TestPeersChangedNodeByNode(t *testing.T) { bubble.Test(t, testPeersChangedNodeByNode) }
func testPeersChangedNodeByNode(t *testing.T) {
	f := newLAN()
	disk := vfs.NewMem()
	if err := disk.MkdirAll("token", 0o700); err != nil {
		t.Fatal(err)
	}
	grown := map[string]bool{"c": true, "d": true, "e": true}
	c := newCluster(t, 0, func(name string, o *Options) {
		store, err := failover.OpenFileStore(failover.FileStoreOptions{FS: disk, Dir: "token", Shared: true})
		if err != nil {
			t.Fatal(err)
		}
		o.Token, o.Listen, o.Dial = store, f.listen(name), f.dialer(name)
		useElections(o, 30*time.Second)
		o.Failover.StepDown = 3 * time.Second
		o.Failover.MaxLossRecords = 1000
		if !grown[name] {
			o.Peers = slices.DeleteFunc(o.Peers, func(p group.Peer) bool { return p.Name == "d" || p.Name == "e" })
		}
	}, "a", "b", "c", "d", "e")
	c.start("a", "b", "c")
	until(t, func() error {
		_, err := c.nodes["a"].promote(admin.PromoteRequest{})
		return err
	})
	c.start("d", "e")
	c.nodes["a"].mustSet("one")
	known := func(holder string) {
		t.Helper()
		until(t, func() error {
			for n, m := range c.nodes {
				if now := m.group.Members.Get(); now.Holder != holder || len(now.Former) > 0 {
					return fmt.Errorf("%s goes by the terms %+v", n, now)
				}
			}
			return nil
		})
	}
	known("a")
	until(t, func() error {
		if c.nodes["c"].get("one") == "" || !c.nodes["c"].isVoter() {
			return errors.New("c is no candidate yet")
		}
		return nil
	})
	epoch := c.nodes["a"].epoch()
	f.isolate("c", "a", "b")
	c.nodes["c"].expectWaitReason("not elected")
	if a := c.nodes["a"]; a.epoch() != epoch || !a.active() {
		t.Fatalf("a serves no more: %s", c)
	}
	c.nodes["a"].mustSet("two")
	f.heal()

	grown["a"], grown["b"] = true, true
	for _, n := range []string{"b", "a"} {
		c.stop(n)
		c.start(n)
	}
	next := c.waitElected(epoch)
	known(next)
	if now := c.nodes[next].group.Members.Get(); len(now.Voters) != 5 {
		t.Errorf("the terms of the new active name %v", now.Voters)
	}
	c.nodes[next].mustSet("three")
}

// R2, R16: one node of an automatic cluster is started alone in manual mode and promoted. The
// others could hold an election when they return, so it does not serve until a majority has its
// settings or an operator declares them lost.
// Faults: H11 (failover mode, with a majority gone)
func TestFormerVotersAreAsked(t *testing.T) { bubble.Test(t, testFormerVotersAreAsked) }
func testFormerVotersAreAsked(t *testing.T) {
	alone := false
	c, _ := newAutoCluster(t, func(_ string, o *Options) {
		o.Sync.K = 0
		o.Limits.CommitTimeout = time.Second
		if alone {
			useManualFailover(o, time.Second)
		}
	})
	c.start()
	c.waitSettled(c.waitElected(0))
	for _, n := range c.names {
		c.stop(n)
	}
	alone = true
	c.start("a")
	a := c.nodes["a"]
	until(t, func() error {
		_, err := a.promote(admin.PromoteRequest{AllowDataLoss: true})
		return err
	})
	a.waitForAlarmText("cannot serve clients until a majority of the former voters [a b c]")
	if _, err := a.view("x"); err == nil {
		t.Error("R2: it serves, and the others may elect")
	}
	if err := a.group.Maintenance.SetByOperator(true, "b and c are gone"); err != nil {
		t.Fatal(err)
	}
	until(t, func() error {
		_, err := a.view("x")
		return err
	})
	if err := a.group.Maintenance.SetByOperator(false, ""); err != nil {
		t.Fatal(err)
	}
	a.mustSet("served")
	if _, err := a.view("served"); err != nil {
		t.Error(err)
	}
}
