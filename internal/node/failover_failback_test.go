package node

import (
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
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

const takeBack = 3 * time.Second

// startPreferring starts a cluster whose active is its preferred node, a.
func startPreferring(t *testing.T) *cluster {
	c, _ := newAutoCluster(t, func(_ string, o *Options) { o.Failover.Preferred, o.Failover.TakeBack = "a", takeBack })
	c.start()
	c.waitSettled(c.waitElected(0))
	c.switchOverTo("a")
	return c
}

func (c *cluster) switchOverTo(node string) {
	c.t.Helper()
	_, err := c.nodes[c.waitElected(0)].switchover(admin.SwitchoverRequest{To: node})
	requireNoError(c.t, err)
	c.waitSettled(node)
}

func (c *cluster) changeFailback(at string, req admin.FailbackRequest) {
	c.t.Helper()
	_, err := admin.ChangeFailback.Run(c.t.Context(), c.nodes[at].group.API(), req, nil)
	requireNoError(c.t, err)
}

// expectActiveAfterFailback waits until any failback has happened.
func (c *cluster) expectActiveAfterFailback(want string) {
	c.t.Helper()
	time.Sleep(takeBack + 2*time.Second)
	if got := c.waitElected(0); got != want {
		c.t.Fatalf("the active is %s, want %s", got, want)
	}
}

// A drain outlasts changes of the active, and ends when the drained node restarts.
func TestDrainSuspendsFailback(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testDrainSuspendsFailback)
}
func testDrainSuspendsFailback(t *testing.T) {
	c := startPreferring(t)
	c.changeFailback("b", admin.FailbackRequest{Drain: "a"})
	c.switchOverTo("b")
	r, err := c.nodes["b"].switchover(admin.SwitchoverRequest{})
	if err != nil || r.Node != "c" {
		t.Fatalf("a switchover without a target chose %s: %v", r.Node, err)
	}
	c.expectActiveAfterFailback("c")
	c.stop("a")
	c.start("a")
	c.expectActiveAfterFailback("a")

	c.changeFailback("a", admin.FailbackRequest{Drain: "a"})
	c.switchOverTo("b")
	c.switchOverTo("a") // ends the drain too
	c.switchOverTo("b")
	c.expectActiveAfterFailback("a")
}

// An operator's preference overrides the configuration, also after all nodes have restarted.
func TestPreferenceIsRecorded(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testPreferenceIsRecorded)
}
func testPreferenceIsRecorded(t *testing.T) {
	c := startPreferring(t)
	c.changeFailback("b", admin.FailbackRequest{Prefer: "c"})
	c.expectActiveAfterFailback("c")
	for _, node := range []string{"c", "a", "b"} {
		c.stop(node)
		c.start(node)
		c.waitSettled(c.waitElected(0))
	}
	c.switchOverTo("a")
	c.expectActiveAfterFailback("c")
}
