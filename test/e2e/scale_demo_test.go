//go:build e2e

package e2e

import (
	"fmt"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// TestScaleDemo is make demo-scale. Four groups spread from three nodes to four while 16 clients
// write, and an active is killed during a move.
func TestScaleDemo(t *testing.T) {
	testenv.OptIn(t, "DEMO_SCALE", "run the demonstration, as make demo-scale does")
	shop := sharded.Start(t, sharded.Spec{Shards: 4, Suspect: cluster.LenientSuspect})
	a, b, c := shop.Nodes[0], shop.Nodes[1], shop.Nodes[2]
	g1, g2, g3 := shop.Groups[0], shop.Groups[1], shop.Groups[2]
	setActives(shop, b, b, c, a)
	writers := startShardWriters(t, shop, 16)
	fmt.Println("Four groups run on three nodes, and 16 cluster clients write.")
	printPlacement(t, a)

	switchoverPause := writers.pauseDuring(g1, func() { g1.Switchover(a) })
	fmt.Printf("For comparison, g1 switched over from b to a. Longest pause: %s\n", switchoverPause)

	d := shop.AddNode()
	movePause := writers.pauseDuring(g1, func() { g1.Move(a, d) })
	fmt.Printf("g1 moved from its active a to the new node d. Longest pause: %s\n", movePause)

	g2.Switchover(b)
	killPause := writers.pauseDuring(g2, func() {
		result := g2.StartMove(b, d, a)
		if len(result) > 0 {
			t.Fatalf("the move ended before the kill: %v", <-result)
		}
		b.Kill()
		if err := <-result; err != nil {
			t.Fatal(err)
		}
	})
	fmt.Printf("g2 moved to d, although its active b was killed. Longest pause: %s\n", killPause)
	b.Start()
	shop.WaitHealthy()
	g2.Move(b, d)
	fmt.Println("b restarted, and the repeated command deleted its copy of g2.")

	g3.Move(c, d)
	setActives(shop, b, c, d, a)
	fmt.Println("g3 moved from c to d, and switchovers gave each node one active.")
	printPlacement(t, a)

	acked, failed, lost := writers.verify()
	fmt.Printf("acked=%d errors=%d lost=%d switchover_pause=%s move_pause=%s kill_pause=%s\n",
		acked, failed, lost, switchoverPause, movePause, killPause)
}

// setActives switches each group over to the node at its index.
func setActives(c *sharded.Cluster, actives ...*sharded.Node) {
	for i, g := range c.Groups {
		g.Switchover(actives[i])
	}
	c.WaitHealthy()
}

func printPlacement(t *testing.T, n *sharded.Node) {
	t.Helper()
	var out string
	cluster.Until(t, sharded.Limit, func() (err error) {
		out, err = n.Replctl("slots", "status")
		return err
	})
	fmt.Printf("\n$ replctl slots status\n%s\n", out)
}
