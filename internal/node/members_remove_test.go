package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/election"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// remove runs `replctl node remove` on m.
func (m *testNode) remove(node string, without bool) (admin.RemoveNodeResult, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return admin.RemoveNode.Run(ctx, m.group.API(), admin.RemoveNodeRequest{Node: node, WithoutFailover: without}, func(e admin.Event) { m.t.Log(m.o.Name, e.Message) })
}

// R1, R5, R6, R16: nodes are removed one by one, and the last one still accepts writes. A removed
// node exits and does not start again, whatever the configurations say. The others can restart with
// unchanged configurations.
func TestNodesLeave(t *testing.T) { bubble.Test(t, testNodesLeave) }
func testNodesLeave(t *testing.T) {
	c, _ := newAutoCluster(t, func(_ string, o *Options) { o.Failover.Startup = time.Second })
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	c.nodes[active].mustSet("one")
	others := c.others(active)
	if r, err := c.nodes[others[0]].remove(active, true); err == nil || r.Allowed {
		t.Fatalf("the active would be removed: %+v, %v", r, err)
	}
	refused, err := c.nodes[others[0]].remove(others[1], false)
	if err == nil || !strings.Contains(err.Error(), "--without-failover") {
		t.Fatalf("two voters cannot elect when one dies, and that is said: %+v, %v", refused, err)
	}

	out := c.detach(others[1])
	r, err := c.nodes[others[0]].remove(others[1], true)
	if err != nil || !r.Notified || r.Sync.K != 1 || !slices.Equal(r.Sync.Members, others[:1]) {
		t.Fatalf("removed: %+v, %v", r, err)
	}
	if err := mustReceive(t, out.ended, "the end of a removed node"); !errors.Is(err, election.ErrRemoved) {
		t.Fatalf("the removed node ended with %v", err)
	}
	if _, err := Open(c.options(others[1])); !errors.Is(err, election.ErrRemoved) {
		t.Fatalf("the removed node starts again: %v", err)
	}
	if r, err := c.nodes[active].remove(others[1], false); err != nil || !r.Already {
		t.Fatalf("once more: %+v, %v", r, err)
	}
	c.nodes[active].mustSet("two")

	for _, n := range []string{active, others[0]} { // their configuration still names all three
		epoch := c.nodes[active].epoch()
		c.stop(n)
		c.start(n)
		active = c.waitElected(epoch - 1)
		c.waitSettled(active)
	}
	c.nodes[active].mustSet("three")
	last := c.others(active)[0]
	out = c.detach(last)
	until(t, func() error { // it has just started and may not have been seen yet
		r, err := c.nodes[active].remove(last, true)
		if err == nil && r.Sync.K != 0 {
			t.Fatalf("the last but one: %+v", r)
		}
		return err
	})
	if err := mustReceive(t, out.ended, "the end of a removed node"); !errors.Is(err, election.ErrRemoved) {
		t.Fatalf("the removed node ended with %v", err)
	}
	c.nodes[active].mustSet("four")
	epoch := c.nodes[active].epoch()
	c.stop(active)
	c.start(active)
	c.waitElected(epoch - 1)
	c.nodes[active].mustSet("five")
	for _, key := range []string{"one", "two", "three", "four", "five"} {
		if got := c.nodes[active].get(key); got != key {
			t.Errorf("%s is %q", key, got)
		}
	}
}

// R11: a node that was removed while it was down is rejected when it returns, exits, and never
// counts.
func TestNodeLeavesWhileAway(t *testing.T) { bubble.Test(t, testNodeLeavesWhileAway) }
func testNodeLeavesWhileAway(t *testing.T) {
	c, _ := newAutoCluster(t, nil)
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	c.nodes[active].mustSet("one")
	away := c.others(active)[1]
	c.stop(away)
	until(t, func() error {
		if !c.nodes[active].group.Voter.Suspected(away) {
			return fmt.Errorf("%s does not miss %s", active, away)
		}
		return nil
	})
	if r, err := c.nodes[active].remove(away, true); err != nil || r.Notified {
		t.Fatalf("removed: %+v, %v", r, err)
	}
	until(t, func() error {
		for n, m := range c.nodes {
			if !m.group.Members.Get().IsOut(away) {
				return fmt.Errorf("%s does not know it", n)
			}
		}
		return nil
	})
	c.start(away)
	out := c.detach(away)
	if err := mustReceive(t, out.ended, "the end of a removed node"); !errors.Is(err, election.ErrRemoved) {
		t.Fatalf("the removed node ended with %v", err)
	}
	if n, err := Open(c.options(away)); !errors.Is(err, election.ErrRemoved) {
		t.Fatalf("the removed node starts again: %v, %v", n, err)
	}
	c.nodes[active].mustSet("two")

	// An operator can add it again with a new disk. It is seeded, enters the sync set, and then
	// votes.
	c.disks[away] = vfs.NewMem()
	c.start(away)
	c.nodes[away].waitForAlarmText("was removed from the cluster")
	if r, err := c.nodes[active].add(away); err != nil || r.Already {
		t.Fatalf("added: %+v, %v", r, err)
	}
	c.waitSettled(active)
	until(t, func() error {
		for n, m := range c.nodes {
			if r := m.group.Members.Get(); len(r.Voters) != 3 || len(r.Former) > 0 || len(r.Left) > 0 {
				return fmt.Errorf("%s knows %+v", n, r)
			}
		}
		if v := c.nodes[active].group.Fence.State().Sync(); len(v.Members) != 2 {
			return fmt.Errorf("the sync set is %s", v)
		}
		return nil
	})
	epoch := c.nodes[active].epoch()
	c.stop(active)
	next := c.waitElected(epoch)
	for _, key := range []string{"one", "two"} {
		if got := c.nodes[next].get(key); got != key {
			t.Errorf("%s is %q", key, got)
		}
	}
}

// add runs `replctl node add` on m.
func (m *testNode) add(node string) (admin.AddNodeResult, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return admin.AddNode.Run(ctx, m.group.API(), admin.AddNodeRequest{Node: node}, func(e admin.Event) { m.t.Log(m.o.Name, e.Message) })
}
