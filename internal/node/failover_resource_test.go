package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// resource is an exclusive resource, such as a virtual IP.
type resource struct {
	mu    sync.Mutex
	has   map[string]bool
	fails map[string]bool
}

// nodeResource is the resource as one node sees it.
type nodeResource struct {
	*resource
	node string
}

func (o nodeResource) Acquire(context.Context) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.fails[o.node] {
		return errors.New("no interface")
	}
	o.has[o.node] = true
	return nil
}

func (o nodeResource) Release(context.Context) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.has, o.node)
	return nil
}

func (r *resource) holders() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Sprint(r.has)
}

// The active acquires the virtual IP before it admits clients, and no other node keeps it. If it
// cannot, it still serves and reports the problem.
func TestResourceFollowsTheActive(t *testing.T) { bubble.Test(t, testResourceFollowsTheActive) }
func testResourceFollowsTheActive(t *testing.T) {
	r := &resource{has: map[string]bool{}, fails: map[string]bool{}}
	c := newCluster(t, 1, func(name string, o *Options) { o.Resource = nodeResource{resource: r, node: name} }, "a", "b", "c")
	c.start()
	if got := r.holders(); got != "map[]" {
		t.Fatalf("before there is an active: %s", got)
	}
	c.promote("a")
	if got := r.holders(); got != "map[a:true]" {
		t.Fatalf("a is active: %s", got)
	}
	c.waitSettled("a")
	if _, err := c.nodes["a"].switchover(admin.SwitchoverRequest{To: "b"}); err != nil {
		t.Fatal(err)
	}
	only := func(node string) {
		t.Helper()
		until(t, func() error {
			if got := r.holders(); got != fmt.Sprintf("map[%s:true]", node) {
				return fmt.Errorf("%s is active: %s", node, got)
			}
			return nil
		})
	}
	only("b")
	c.waitSettled("b")
	c.stop("b")
	if got := r.holders(); got != "map[]" {
		t.Fatalf("b has stopped: %s", got)
	}
	r.mu.Lock()
	r.fails["c"] = true
	r.mu.Unlock()
	c.promote("c")
	c.nodes["c"].mustSet("served")
	until(t, func() error {
		if c.nodes["c"].alarm("active-address") == "" {
			return errors.New("no alarm says that c has no address")
		}
		return nil
	})
}
