package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// withSpare runs a, b and c with a as the active. The node d is known, but removed and stopped, and
// has an empty disk.
func withSpare(t *testing.T, tune func(name string, o *Options)) (*cluster, *testNode) {
	t.Helper()
	c := newCluster(t, 1, func(name string, o *Options) {
		onRaft(o)
		if tune != nil {
			tune(name, o)
		}
	}, "a", "b", "c", "d")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	c.mustRemove(c.nodes["a"], "d")
	c.disks["d"] = vfs.NewMem()
	return c, c.nodes["a"]
}

// startAdd runs a request in the background, and waits until its node has begun to join.
func (m *testNode) startAdd(req admin.AddNodeRequest) <-chan error {
	m.t.Helper()
	result := make(chan error, 1)
	go func() {
		_, err := admin.AddNode.Run(m.t.Context(), m.api(), req, ignore)
		result <- err
	}()
	until(m.t, func() error {
		if m.group.Members.Get().IsOut(req.Node) {
			return fmt.Errorf("%s is not joining", req.Node)
		}
		return nil
	})
	return result
}

func (m *testNode) mustRefuseAdd(req admin.AddNodeRequest, words string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), waitTimeout)
	defer cancel()
	if _, err := admin.AddNode.Run(ctx, m.api(), req, ignore); !strings.Contains(fmt.Sprint(err), words) {
		m.t.Fatalf("%+v: got %v, want %q", req, err, words)
	}
}

// R16: one new node replaces one old node, however the commands overlap, and over a change of the
// active.
func TestReplacementsKeepSize(t *testing.T) { bubble.Test(t, testReplacementsKeepSize) }
func testReplacementsKeepSize(t *testing.T) {
	c, a := withSpare(t, nil)
	move := admin.AddNodeRequest{Node: "d", InPlaceOf: "c"}
	sameTarget := []admin.AddNodeRequest{{Node: "d", InPlaceOf: "a"}, {Node: "d", Replaces: "a"}}
	sameSource := admin.AddNodeRequest{Node: "e", Addrs: []string{"e:1"}, InPlaceOf: "c"}
	added := a.startAdd(move)
	a.mustRefuseAdd(sameTarget[0], "d is still replacing c")
	c.start("d")
	requireNoError(t, mustReceive(t, added, "the end of the addition"))

	until(t, func() error {
		_, err := admin.Switchover.Run(t.Context(), a.api(), admin.SwitchoverRequest{To: "b"}, ignore)
		return err
	})
	c.waitSettled("b")
	b := c.nodes["b"]
	for _, req := range append(sameTarget, sameSource) {
		b.mustRefuseAdd(req, "d is still replacing c")
	}
	if _, err := admin.RemoveNode.Run(t.Context(), b.api(), admin.RemoveNodeRequest{Node: "a", ReplacedBy: "d"}, ignore); !strings.Contains(fmt.Sprint(err), "d does not replace a") {
		t.Fatalf("removal of another node: %v", err)
	}
	out := c.detach("c")
	for range 2 {
		_, err := admin.AddNode.Run(t.Context(), b.api(), admin.AddNodeRequest{Node: "d", Replaces: "c"}, ignore)
		requireNoError(t, err)
	}
	_ = mustReceive(t, out.ended, "the end of the replaced node")
	for _, req := range sameTarget {
		b.mustRefuseAdd(req, "d is already a member")
	}
	b.mustRefuseAdd(sameSource, "c is not a member")
	if m := b.group.Members.Get(); !slices.Equal(m.Voters, []string{"a", "b", "d"}) || m.Intent.Replacement != (failover.Replacement{}) {
		t.Errorf("the voters are %v, with the intent %+v", m.Voters, m.Intent)
	}
}

// A held member of a shard is removed only after its release.
func TestHeldMemberIsNotRemoved(t *testing.T) { bubble.Test(t, testHeldMemberIsNotRemoved) }
func testHeldMemberIsNotRemoved(t *testing.T) {
	c := startThreeNodes(t, func(_ string, o *Options) { o.Slots = slots.NewSet(slots.Range{Last: 8191}) })
	for _, held := range []bool{true, false} {
		_, err := admin.HoldReplay.Run(t.Context(), c.nodes["b"].group.API(), admin.HoldReplayRequest{Release: !held}, nil)
		requireNoError(t, err)
		until(t, func() error {
			r, err := admin.RemoveNode.Run(t.Context(), c.nodes["a"].api(), admin.RemoveNodeRequest{Node: "b", Plan: true}, ignore)
			if err == nil && strings.Contains(fmt.Sprint(r.Reasons), "could not be promoted after its removal") != held {
				return fmt.Errorf("b is held: %t; the reasons are %q", held, r.Reasons)
			}
			return err
		})
	}
}

// R18: a joining node has no vote, so the forecast does not wait for it.
func TestForecastWhileJoining(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testForecastWhileJoining)
}
func testForecastWhileJoining(t *testing.T) {
	c, a := withSpare(t, func(name string, o *Options) {
		withAutoFailover(o)
		o.Failover.Priority = map[string]int{"a": 1}[name]
	})
	added := a.startAdd(admin.AddNodeRequest{Node: "d", InPlaceOf: "c"})
	waitSuccessors(t, func() admin.ClusterStatus { return a.group.ClusterStatus(t.Context(), false) }, "b", "c")
	epoch := uint64(a.group.Fence.Epoch())
	c.network.partition()
	c.stop("a")
	c.network.heal()
	c.nodes[c.waitElected(epoch)].mustSet("after")
	_ = mustReceive(t, added, "the end of the command")
}
