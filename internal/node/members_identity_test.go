package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// waitForAlarmText waits until the node has an alarm that contains words.
func (m *testNode) waitForAlarmText(words string) {
	m.t.Helper()
	until(m.t, func() error {
		if all := m.alarmList(); !strings.Contains(strings.Join(all, "\n"), words) {
			return fmt.Errorf("%s does not say %q: %q", m.o.Name, words, all)
		}
		return nil
	})
}

// R1, R11: a standby's machine is cloned and both copies run. One is rejected, reports that, and
// never counts, even while the other is down.
// Faults: H1 (a cloned node that runs twice)
func TestClonedStandby(t *testing.T) { bubble.Test(t, testClonedStandby) }
func testClonedStandby(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) { o.Limits.CommitTimeout = time.Second }, "a", "b")
	c.start()
	c.promote("b")
	c.nodes["b"].mustSet("one")
	c.waitSettled("b")
	c.stop("a")
	copied := c.copyOfDisk("a")
	c.start("a")
	c.waitSettled("b")
	time.Sleep(time.Second) // let b reach it at the address that the clone takes over
	here := c.detach("a")
	original := c.disks["a"]
	c.disks["a"] = copied
	c.start("a")
	out := c.detach("a")
	defer func() { c.stopMember("a", out) }()

	b := c.nodes["b"]
	b.waitForAlarmText("two processes claim to be node a")
	until(t, func() error {
		for _, m := range []*testNode{here, out} {
			if all := m.alarmList(); strings.Contains(strings.Join(all, "\n"), "node b refuses this node: two processes claim to be node a") {
				if m == here { // the original was briefly unresponsive, and the clone won
					here, out, original = out, here, copied
				}
				return nil
			}
		}
		return errors.New("nobody knows that it is refused")
	})
	until(t, func() error {
		if out.isVoter() {
			return errors.New("the log of the one that is refused counts, though it has not what the other one acked")
		}
		return nil
	})
	b.mustSet("two")

	c.stopMember("a", here)
	if err := b.set("three", "three"); err == nil {
		t.Error("R1: a write was acknowledged with the disk of the clone")
	}
	c.disks["a"] = original
	c.start("a")
	c.waitSettled("b")
	b.mustSet("four")
}

// R1, R11: a clone at another address connects before the original. It yields to the process at the
// configured address, whose heartbeats the active needs, and no write that it acked is lost.
// Faults: H1 (a clone that connects first)
func TestCloneConnectsFirst(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testCloneConnectsFirst)
}
func testCloneConnectsFirst(t *testing.T) {
	elsewhere := false
	var c *cluster
	c = newCluster(t, 1, func(_ string, o *Options) {
		o.Limits.CommitTimeout = time.Second
		if elsewhere {
			o.Listen = c.network.listen("elsewhere")
		}
	}, "a", "b")
	c.start()
	c.promote("b")
	c.waitSettled("b")
	c.stop("a")
	original, b := c.disks["a"], c.nodes["b"]
	c.disks["a"], elsewhere = c.copyOfDisk("a"), true
	c.start("a")
	c.waitSettled("b")
	b.mustSet("acked by the clone")
	clone := c.detach("a")
	defer c.stopMember("a", clone)

	c.disks["a"], elsewhere = original, false
	c.start("a")
	b.waitForAlarmText("two processes claim to be node a")
	until(t, func() error {
		if c.nodes["a"].isVoter() || clone.isVoter() {
			return errors.New("a log counts, though the other process may have acked more")
		}
		return nil
	})
	time.Sleep(time.Minute) // until both rejections have expired
	c.waitSettled("b")
	b.mustSet("acked by the original")
	c.waitSettled("b")
	if clone.isVoter() || clone.group.Log.Durable() == b.group.Log.Durable() {
		t.Error("the clone still follows, or its log counts")
	}
}

// copyOfDisk returns a copy of a stopped node's data directory on a new disk.
func (c *cluster) copyOfDisk(name string) vfs.FS {
	c.t.Helper()
	copied := vfs.NewMem()
	if ok, err := vfs.Clone(c.disks[name], copied, "data", "data", vfs.CloneSync); !ok || err != nil {
		c.t.Fatalf("copy: %v, %v", ok, err)
	}
	return copied
}

// R1, R2, R11: a node gets a new disk, and its old machine is later switched on again under the
// same name. Every node rejects the old one, even if the new one is not connected.
// Faults: H1, H2 (the old machine of a node that was replaced)
func TestReplacedDiskReturns(t *testing.T) { bubble.Test(t, testReplacedDiskReturns) }
func testReplacedDiskReturns(t *testing.T) {
	c := startThreeNodes(t, func(_ string, o *Options) { o.Limits.CommitTimeout = time.Second })
	known := func() {
		t.Helper()
		until(t, func() error {
			for n, m := range c.nodes {
				if l := m.group.Members.Get().Incarnations["c"]; l.Present != c.nodes["c"].id.Incarnation {
					return fmt.Errorf("%s knows c as %+v", n, l)
				}
			}
			return nil
		})
	}
	c.nodes["a"].mustSet("one")
	c.waitSettled("a")
	known()
	c.stop("c")
	old := c.disks["c"]
	c.disks["c"] = vfs.NewMem()
	c.start("c")
	c.waitSettled("a")
	c.nodes["a"].mustSet("two")
	c.waitSettled("a")
	known()
	c.stop("c")
	c.stop("b")
	c.disks["c"] = old
	c.start("c")
	c.nodes["c"].waitForAlarmText("was replaced by incarnation")
	c.nodes["a"].waitForAlarmText("was replaced by incarnation")
	if err := c.nodes["a"].set("three", "three"); err == nil {
		t.Error("R1: a write was acknowledged with the old machine's disk")
	}
	c.start("b")
	c.nodes["a"].mustSet("four")
}

// R9: a node loses its disk and is bootstrapped as a new cluster while the others are down. They
// have a different history and do not follow it, although epoch, holder and names all match. They
// keep all their data and continue together.
// Faults: H3 (another cluster of the same name)
func TestRebootstrapWhilePeersAreDown(t *testing.T) {
	bubble.Test(t, testRebootstrapWhilePeersAreDown)
}
func testRebootstrapWhilePeersAreDown(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("precious")
	c.waitSettled("a")
	until(t, func() error {
		for n, m := range c.nodes {
			if !m.group.Members.Get().Cluster.Final {
				return fmt.Errorf("%s does not know that the cluster has a name", n)
			}
		}
		return nil
	})
	for _, n := range c.names {
		c.stop(n)
	}
	c.disks["a"] = vfs.NewMem()
	c.start("a")
	none := 0
	until(t, func() error {
		_, err := c.nodes["a"].promote(admin.PromoteRequest{Bootstrap: true, Sync: &none})
		return err
	})
	c.nodes["a"].mustSet("new")
	c.start("b", "c")
	for _, n := range []string{"b", "c"} {
		c.nodes[n].waitForAlarmText("two clusters of the same name")
	}
	c.nodes["a"].waitForAlarmText("two clusters of the same name")
	c.promote("b")
	c.nodes["b"].mustSet("more")
	until(t, func() error {
		for _, n := range []string{"b", "c"} {
			if m := c.nodes[n]; m.get("precious") == "" || m.get("more") == "" {
				return fmt.Errorf("R9: %s lacks what b and c had", n)
			}
		}
		return nil
	})
}
