//go:build e2e

package test

import (
	"strings"
	"testing"
	"time"

	"repld/test/cluster"
)

// TestUpgradeFromRelease replaces the nodes of a cluster of the newest release one by one, under writes, while it fails over by itself: in both directions between old and new nodes, and with all new. Nothing that an
// old node does not understand reaches it, so one node can go a step back, too.
func TestUpgradeFromRelease(t *testing.T) {
	old, now := released(t, "c9e2632"), cluster.Binary(t, "repld")
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Token: "{store: raft}", Failover: "  backoff: 0s\n"})
	for _, n := range c.Nodes() {
		n.Kill()
	}
	for _, n := range c.Nodes() {
		n.Wipe()
		n.Upgrade(old)
		if err := n.TryStart(); err != nil {
			t.Fatal(err)
		}
	}
	active, s := c.WaitActive(0, time.Minute)
	writers := cluster.StartWriters(t, c, 8, active)
	writers.WaitAcked(200, time.Minute)
	caughtUp := func() {
		t.Helper()
		for _, n := range c.Others(active.Name) {
			n.WaitCaughtUp(active, time.Minute)
		}
		writers.WaitAcked(50, time.Minute)
	}
	replace := func(n *cluster.Node, bin string) {
		t.Helper()
		n.Stop()
		n.Upgrade(bin)
		n.Start()
		caughtUp()
	}
	// killed has the others elect, and starts the old active with another program.
	killed := func(bin string) {
		t.Helper()
		caughtUp()
		was := active
		was.Kill()
		active, s = c.WaitActive(s.Epoch, time.Minute, was.Name)
		writers.Move(active)
		was.Upgrade(bin)
		was.Start()
		caughtUp()
	}
	replace(c.Others(active.Name)[0], now) // beside an old active and an old standby
	killed(now)                            // one of each is left
	for _, n := range c.Nodes() {
		if n != active {
			replace(n, now)
		}
	}
	killed(now) // perhaps the last old one
	killed(now)
	back := c.Others(active.Name)[0]
	replace(back, old) // a step back
	push := func() error { return active.Redis().LPush(t.Context(), "queue", "job").Err() }
	if err := push(); err == nil || !strings.Contains(err.Error(), "node "+back.Name+" ") {
		t.Fatalf("a list is written while node %s cannot read it, or the refusal does not name it: %v", back.Name, err)
	}
	killed(now)
	if active == back {
		killed(now)
	} else {
		replace(back, now)
	}
	if err := push(); err != nil {
		t.Fatalf("all nodes know lists by now: %v", err)
	}
	killed(now)
	if n, err := active.Redis().LLen(t.Context(), "queue").Result(); n != 1 || err != nil {
		t.Fatalf("the list has %d elements after a failover, %v", n, err)
	}
	writers.Stop()
	writers.Check(active)
	for _, n := range c.Others(active.Name) {
		n.WaitCaughtUp(active, time.Minute)
	}
	active.Verify()
}

// released returns the path of repld as built from a released commit.
func released(t *testing.T, commit string) string {
	t.Helper()
	return cluster.Released(t, commit)
}
