package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// withWitness runs data nodes and the witness w, with a as the active.
func withWitness(t *testing.T, tune func(name string, o *Options), data ...string) (*cluster, *testNode) {
	t.Helper()
	c := newWitnessCluster(t, 1, tune, data...)
	c.witness(vfs.NewMem())
	c.start(data...)
	c.promote("a")
	c.waitSettled("a")
	return c, c.nodes["a"]
}

// mustRemove makes the active remove a running node.
func (c *cluster) mustRemove(active *testNode, node string) {
	c.t.Helper()
	out := c.detach(node)
	until(c.t, func() error {
		_, err := active.remove(node, false)
		return err
	})
	_ = mustReceive(c.t, out.ended, "the end of a removed node")
}

// expectRefusal waits until command fails with an error that contains words.
func expectRefusal(t *testing.T, words string, command func() error) {
	t.Helper()
	until(t, func() error {
		if err := command(); !strings.Contains(fmt.Sprint(err), words) {
			return fmt.Errorf("want %q, got %w", words, err)
		}
		return nil
	})
}

// R6, R18: whether shrink applies depends on the current membership, not on the configuration
// files.
func TestPolicyFollowsRoster(t *testing.T) { bubble.Test(t, testPolicyFollowsRoster) }
func testPolicyFollowsRoster(t *testing.T) {
	c, a := withWitness(t, func(_ string, o *Options) {
		o.Sync.Policy = settings.PolicyShrink
		useElections(o, waitTimeout)
		o.Failover.Priority = map[string]int{"a": 1}[o.Name]
	}, "a", "b", "c")
	c.mustRemove(a, "c") // b could take over only by shrink
	c.stop("b")
	a.mustSet("alone")
	if k := a.token().Sync.K; k != 0 {
		t.Errorf("a write was answered alone, and the token says k = %d", k)
	}
}

// R6: a dead standby that blocks writes can be removed once an operator has lowered k. A witness
// cannot replace it.
// Faults: M8 (policy block, a pair with a witness)
func TestDeadStandbyBlocks(t *testing.T) { bubble.Test(t, testDeadStandbyBlocks) }
func testDeadStandbyBlocks(t *testing.T) {
	c, a := withWitness(t, nil, "a", "b")
	for _, req := range []admin.AddNodeRequest{{Node: "w"}, {Node: "x", Addrs: []string{"x:1"}, Witness: true}} {
		req.Replaces, req.Plan = "b", true
		if r, err := admin.AddNode.Run(context.Background(), a.group.API(), req, nil); err != nil || r.Allowed || !strings.Contains(fmt.Sprint(r.Reasons), "a copy would be lost") {
			t.Errorf("%s in the place of b: %+v, %v", req.Node, r, err)
		}
	}
	c.stop("b")
	remove := func() error {
		_, err := a.remove("b", false)
		return err
	}
	until(t, func() error {
		if !a.group.Voter.Suspected("b") {
			return fmt.Errorf("a does not miss b: %s", c)
		}
		return nil
	})
	expectRefusal(t, "replctl promote a --sync 0", remove)
	if _, err := a.promote(admin.PromoteRequest{Sync: new(0)}); err != nil {
		t.Fatal(err)
	}
	until(t, remove)
	a.mustSet("alone")
}

// A data node that sync.members excludes gets its vote without entering the sync set.
func TestJoinOutsideSyncSet(t *testing.T) { bubble.Test(t, testJoinOutsideSyncSet) }
func testJoinOutsideSyncSet(t *testing.T) {
	c, a := withWitness(t, func(_ string, o *Options) { o.Sync.Members = []string{"a", "b"} }, "a", "b", "c")
	c.mustRemove(a, "c")
	c.disks["c"] = vfs.NewMem()
	c.start("c")
	if r, err := a.add("c"); err != nil || fmt.Sprint(r.Sync.Members, a.currentSyncSet().Members) != "[b] [b]" {
		t.Fatalf("added: %+v, %v; in force is %s", r, err, a.currentSyncSet())
	}
}
