package node

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// withPolicy returns options with automatic failover and a sync policy.
func withPolicy(policy string) func(string, *Options) {
	return func(_ string, o *Options) {
		useElections(o, waitTimeout)
		o.Sync.Policy, o.Failover.Priority = policy, map[string]int{"a": 1}[o.Name]
	}
}

// expectShrinks waits until each data node reports to the others whether it may reduce the sync
// set.
func (c *cluster) expectShrinks(want bool) {
	c.t.Helper()
	for _, asking := range c.nodes {
		for name := range c.nodes {
			if name == asking.o.Name {
				continue
			}
			until(c.t, func() error {
				var r group.SurveyResponse
				err := asking.group.Peers.Call(c.t.Context(), name, peers.PathSurvey, nil, &r)
				if err == nil && r.Stand.Shrink != want {
					err = fmt.Errorf("shrink applies on %s: %t", name, r.Stand.Shrink)
				}
				return err
			})
		}
	}
}

// R41: with k = 1, shrink has no effect beside a second standby.
func TestShrinkNeedsSingleStandby(t *testing.T) { bubble.Test(t, testShrinkNeedsSingleStandby) }
func testShrinkNeedsSingleStandby(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) {
		onRaft(o)
		o.Sync.Policy = settings.PolicyShrink
	}, "a", "b", "c")
	c.start("a", "b", "c")
	c.promote("a")
	c.waitSettled("a")
	c.expectShrinks(false)
}

// R41: a data node that sync.members excludes cannot acknowledge, so it does not end shrink.
func TestShrinkBesideExcludedNode(t *testing.T) { bubble.Test(t, testShrinkBesideExcludedNode) }
func testShrinkBesideExcludedNode(t *testing.T) {
	c, a := withWitness(t, func(name string, o *Options) {
		withPolicy(settings.PolicyShrink)(name, o)
		o.Sync.Members = []string{"a", "b"}
	}, "a", "b", "c")
	c.stop("b")
	a.mustSet("alone")
}

// R41: a third data node ends shrink only once it counts, and then restores a reduced sync set.
func TestThirdDataNodeEndsShrink(t *testing.T) { bubble.Test(t, testThirdDataNodeEndsShrink) }
func testThirdDataNodeEndsShrink(t *testing.T) {
	c, a := withWitness(t, withPolicy(settings.PolicyShrink), "a", "b", "c")
	c.mustRemove(a, "c")
	added := a.startAdd(admin.AddNodeRequest{Node: "c"})
	until(t, func() error {
		if !a.members.Get().Joins("c") {
			return fmt.Errorf("c is not joining: %s", c)
		}
		return nil
	})
	c.stop("b")
	a.mustSet("alone")
	c.disks["c"] = vfs.NewMem()
	c.start("c")
	until(t, func() error {
		if set := a.token().Sync; set.K != 1 || !set.Has("c") {
			return fmt.Errorf("the sync set is %s", set)
		}
		return nil
	})
	c.start("b") // c gets its vote only if no majority depends on it
	requireNoError(t, mustReceive(t, added, "the end of node add"))
	c.expectShrinks(false)
	if k := a.token().Sync.K; k != 1 {
		t.Errorf("k is %d with three data nodes", k)
	}
}

// R41: a data node that the files list, but that has never had a copy, does not end shrink.
func TestShrinkBesideUnseededNode(t *testing.T) { bubble.Test(t, testShrinkBesideUnseededNode) }
func testShrinkBesideUnseededNode(t *testing.T) {
	token, err := failover.OpenFileStore(failover.FileStoreOptions{FS: vfs.NewMem(), Dir: "/", Shared: true})
	requireNoError(t, err)
	t.Cleanup(func() { _ = token.Close() }) // after the nodes, which use it
	c := newCluster(t, 1, func(_ string, o *Options) { o.Token, o.Sync.Policy = token, settings.PolicyShrink }, "a", "b", "c")
	c.start("a", "b")
	c.nodes["a"].mustPromote(admin.PromoteRequest{Bootstrap: true})
	c.waitSettled("a")
	c.expectShrinks(true)
	c.start("c")
	c.expectShrinks(false)
}

// R41: no removal lowers k to 0 or starts to shrink unasked, and each refusal has a way out.
func TestRemovalKeepsTwoCopies(t *testing.T) { bubble.Test(t, testRemovalKeepsTwoCopies) }
func testRemovalKeepsTwoCopies(t *testing.T) {
	c, a := withWitness(t, withPolicy(settings.PolicyBlock), "a", "b", "c")
	remove := func(node string, withoutFailover bool) func() error {
		return func() error {
			_, err := a.remove(node, withoutFailover)
			return err
		}
	}
	until(t, func() error {
		r, err := admin.RemoveNode.Run(t.Context(), a.api(), admin.RemoveNodeRequest{Node: "w", Plan: true}, nil)
		if err != nil || len(r.Successors) == 0 {
			return fmt.Errorf("no node could take over yet: %+v, %w", r, err)
		}
		return nil
	})
	for _, words := range []string{"docs/operating/witness.md", "sync.policy: shrink", "--without-failover"} {
		expectRefusal(t, words, remove("c", false))
	}
	removed := c.detach("c")
	until(t, remove("c", true))
	_ = mustReceive(t, removed.ended, "the end of a removed node")
	c.expectShrinks(false)

	expectRefusal(t, "stop b, run replctl promote a --sync 0", remove("b", true))
	if k := a.token().Sync.K; k != 1 {
		t.Fatalf("k is %d without consent", k)
	}
	c.stop("b")
	until(t, func() error {
		_, err := a.promote(admin.PromoteRequest{Sync: new(0)})
		return err
	})
	until(t, remove("b", true))
	a.mustSet("alone")
}
