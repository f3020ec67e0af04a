//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/internal/operate/rebalance"
	"repld/test/support/cluster"
	"repld/test/support/sharded"
)

// TestRebalance piles the actives of a cluster from replctl init on one node, adds a machine, and
// follows the advice of doctor.
func TestRebalance(t *testing.T) {
	t.Parallel()
	c := sharded.Start(t, sharded.Spec{Shards: 3, Suspect: cluster.LenientSuspect})
	a, b := c.Nodes[0], c.Nodes[1]
	// await repeats a command until its output has the text exactly n times.
	await := func(text string, n int, args ...string) (out string) {
		t.Helper()
		cluster.Until(t, sharded.Limit, func() error {
			if out, _ = b.Replctl(args...); strings.Count(out, text) != n {
				return fmt.Errorf("replctl %v does not say %q %d times:\n%s", args, text, n, out)
			}
			return nil
		})
		return out
	}
	for _, g := range c.Groups {
		g.Switchover(a)
	}
	await("g2: fails back to b after 5m", 1, "slots", "status")
	c.AddNode()
	t.Log(await("a 3/3, b 0/3, c 0/3, d 0/0", 1, "doctor"))

	var plan rebalance.Plan
	cluster.Must(t, json.Unmarshal([]byte(await(`"move"`, 2, "rebalance", "--plan", "-o", "json")), &plan))
	t.Log(await("the cluster is balanced", 1, "rebalance", "--drain", "0s"))
	await("nothing was changed", 1, "rebalance", "--plan")
	await("replctl rebalance", 0, "doctor")
	var placement admin.Placement
	cluster.Must(t, json.Unmarshal([]byte(await(`"open": true`, 3, "slots", "status", "-o", "json")), &placement))
	actives := map[string]bool{}
	for _, g := range placement.Groups {
		if actives[g.Active] = true; g.Preferred != g.Active {
			t.Errorf("after %v, %s runs on %s but prefers %s", plan.Steps, g.Group, g.Active, g.Preferred)
		}
	}
	if len(actives) != len(c.Groups) {
		t.Errorf("after %v, the actives are %v", plan.Steps, actives)
	}

	drained := placement.Groups[0].Active
	await("WARNING", 0, "switchover", "--all", "--off", drained)
	await("node "+drained+": drained", 1, "slots", "status")
	await("the cluster is balanced", 1, "rebalance", "--undrain", drained)
	await("drained", 0, "slots", "status")
}
