//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// TestFailoversDuringUpgrade performs a rolling upgrade under writes, with automatic failovers from
// old to new, new to old and new to new nodes, and downgrades one node in between.
func TestFailoversDuringUpgrade(t *testing.T) {
	t.Parallel()
	old, now := cluster.Released(t, cluster.LastRelease), cluster.Binary(t, "repld")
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
	// killed kills the active, waits for an election and restarts the old active with bin.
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
	first := c.Others(active.Name)[0]
	replace(first, now) // the active and the other standby stay old
	subscriber := first.Redis().Subscribe(t.Context(), "news")
	if _, err := subscriber.ReceiveTimeout(t.Context(), time.Minute); err != nil {
		t.Fatalf("SUBSCRIBE on a standby of an old active: %v", err)
	}
	_ = subscriber.Close()
	wantInReply(t, first.Redis(), "ERR unknown command", "JSON.GET")
	killed(now) // one old and one new node survive
	for _, n := range c.Nodes() {
		if n != active {
			replace(n, now)
		}
	}
	killed(now) // perhaps the last old one
	killed(now)
	back := c.Others(active.Name)[0]
	replace(back, old) // downgrade
	cluster.Must(t, active.Redis().LPush(t.Context(), "queue", "job").Err())
	killed(now)
	if active == back {
		killed(now)
	} else {
		replace(back, now)
	}
	job := strings.Repeat("j", 70_000)
	expectReplctl(t, active, "already has version 6", "upgrade", "finalize")
	wantInReply(t, active.Redis(), "ERR unknown command", "JSON.GET")
	wantReply(t, active, "OK", "CONFIG", "SET", "json-enabled", "yes")
	wantReply(t, active, "OK", "JSON.SET", "doc", "$", chunkedDocument)
	cluster.Must(t, active.Redis().SAdd(t.Context(), "jobs", job).Err())
	killed(now)
	wantInReply(t, active.Redis(), chunkedDocument, "JSON.GET", "doc")
	if got, err := active.Redis().SPop(t.Context(), "jobs").Result(); got != job {
		t.Fatalf("the long member has %d bytes after a failover, %v", len(got), err)
	}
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
