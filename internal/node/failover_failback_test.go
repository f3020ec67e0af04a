package node

import (
	"strings"
	"testing"
	"time"

	"repld/internal/testutil/bubble"
)

// The preferred node becomes active again after it has been healthy for take_back, by an automatic
// switchover that uses one epoch. Without take_back there is no failback.
func TestPreferredTakesBack(t *testing.T) { bubble.Test(t, testPreferredTakesBack) }
func testPreferredTakesBack(t *testing.T) {
	c, f := newAutoCluster(t, func(_ string, o *Options) {
		o.Failover.StepDown = time.Second
		o.Failover.Preferred, o.Failover.TakeBack = "a", 300*time.Millisecond
	})
	c.start()
	c.waitElected(0)
	c.waitSettled("a") // whichever node started, a is active by now
	c.nodes["a"].mustSet("k")
	epoch := c.nodes["a"].epoch()
	f.isolate("a", "b", "c")
	next := c.waitElected(epoch, "a")
	until(t, func() error { return c.nodes[next].set("k", "newer") })
	f.heal()
	c.waitSettled("a")
	rec, err := c.nodes["a"].group.Token.Load(t.Context())
	if err != nil || rec.Holder != "a" || !strings.Contains(rec.Reason, "switchover") {
		t.Fatalf("a has the token by %+v, %v", rec, err)
	}
	if got := c.nodes["a"].get("k"); got != "newer" {
		t.Fatalf("k is %q", got)
	}
}
