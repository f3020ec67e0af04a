//go:build integration

package node

import (
	"fmt"
	"testing"

	"repld/internal/operate/admin"
	"repld/wal"
)

// An active whose fence has a newer epoch than its role machine never reports itself as the active
// of that epoch, which belongs to another node.
func TestFencedIsNotActive(t *testing.T) {
	realClocks(t)
	c := newCluster(t, 0, nil, "a", "b")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	g := c.nodes["a"].group
	if s := g.NodeStatus(); s.Role != admin.RoleActive || s.Holder != "a" {
		t.Fatalf("%s, holder %s", s.Role, s.Holder)
	}
	stop := make(chan struct{})
	seen := make(chan string, 1)
	go func() {
		defer close(seen)
		for {
			if s := g.NodeStatus(); s.Role == admin.RoleActive && s.Holder != "a" {
				seen <- fmt.Sprintf("%s in epoch %d of %s", s.Role, s.Epoch, s.Holder)
				return
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	}()
	// Use b's fence state, which a has not seen yet, to put the fence ahead of the role.
	b := c.nodes["b"].group.Fence
	requireNoError(t, b.Grant(b.Epoch()+1, "b", wal.SyncSet{Version: 1}))
	if r := g.Self.RoleInEpoch(b.State()); r == admin.RoleActive {
		t.Errorf("under epoch %d of b: %s", b.Epoch(), r)
	}
	requireNoError(t, g.Fence.Observe(b.Epoch(), "b", wal.SyncSet{}))
	if r := g.Self.RoleInEpoch(g.Fence.State()); r == admin.RoleActive {
		t.Errorf("right after epoch %d of b: %s", g.Fence.Epoch(), r)
	}
	close(stop)
	if said := <-seen; said != "" {
		t.Error(said)
	}
}
