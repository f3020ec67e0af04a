//go:build e2e

package e2e

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// TestActiveActive implements make demo-groups. Group orders is active on a, and carts on b. When a
// is killed, another node serves its group, and a takes it back when it returns (R1, R15).
// Faults: M2 (SIGKILL of a process that is active in one group and standby in another)
func TestActiveActive(t *testing.T) {
	say := func(format string, args ...any) {
		if testing.Verbose() {
			fmt.Printf(format+"\n", args...)
		}
	}
	spec := threeDataNodes()
	spec.Group = "orders"
	if testing.Verbose() {
		spec.Suspect = defaultSuspectTimeout // the demo reports figures for the defaults
	}
	spec.ExtraConfig = func(n *cluster.Node) string {
		const entry = "- {name: %s, failover: {preferred: %s, take_back: 1s}, client: {socket: %s}}\n"
		return "groups:\n" + fmt.Sprintf(entry, "orders", "a", n.Socket) + fmt.Sprintf(entry, "carts", "b", n.GroupSocket("carts"))
	}
	orders := cluster.Processes(t, spec)
	carts, a, b := orders.Group("carts"), orders.Node("a"), orders.Node("b")
	atHome := func() {
		orders.WaitActive(0, time.Minute, "b", "c")
		carts.WaitActive(0, time.Minute, "a", "c")
		waitHealthy(t, b)
		expectReplctl(t, b, "", "status")
	}
	say("two groups, each active on another machine; 8 clients write to each")
	atHome()
	served := []*cluster.Node{b, carts.Node("b")}
	var writers [2]*cluster.Writers
	for i, n := range served {
		writers[i] = cluster.StartWriters(t, orders, 8, n)
		defer writers[i].Stop()
		writers[i].WaitAcked(1000, time.Minute)
	}

	a.WaitSync(1)
	say("kill -9 of a")
	killed := time.Now()
	a.Kill()
	var away [2]time.Duration
	var probes sync.WaitGroup
	for i, n := range served {
		probes.Go(func() {
			for n.Redis().Set(t.Context(), "probe", 1, 0).Err() != nil && time.Since(killed) < time.Minute {
				time.Sleep(time.Millisecond)
			}
			away[i] = time.Since(killed).Round(time.Millisecond)
		})
	}
	probes.Wait()
	expectReplctl(t, b, "!a: does not answer", "status")

	say("a returns, and takes its group back")
	a.Start()
	atHome()
	acked := 0
	for i, n := range served {
		writers[i].WaitAcked(1000, time.Minute)
		acked += writers[i].Stop()
		writers[i].Check(n)
		n.Verify()
	}
	say("demo-groups: acked=%d lost=0 orders_away=%v carts_away=%v copies=equal", acked, away[0], away[1])
}
