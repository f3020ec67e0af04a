//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/sharded"
)

// TestEmptyAndRemoveMachine moves both groups away from a lagged machine, and removes it.
func TestEmptyAndRemoveMachine(t *testing.T) {
	t.Parallel()
	s := sharded.Start(t, sharded.Spec{Shards: 2, Suspect: cluster.LenientSuspect})
	a, c, d := s.Nodes[0], s.Nodes[2], s.AddNode()
	cluster.Must(t, c.Configure(harness.Settings{"mode": "lagged", "apply_delay": "1h"}))
	cluster.Must(t, c.Node.Node.Restart(t.Context()))
	s.WaitHealthy()
	await := func(on *sharded.Node, command, want string) {
		t.Helper()
		cluster.Until(t, sharded.Limit, func() error {
			if got := fmt.Sprintln(on.Replctl(strings.Fields(command)...)); !strings.Contains(got, want) {
				return fmt.Errorf("%s on %s lacks %q:\n%s", command, on.Name, want, got)
			}
			return nil
		})
	}
	await(a, "group move g1 --from c --to d --plan", "MiB free)\n  time: about")
	for _, g := range s.Groups {
		cluster.Must(t, s.Client("app").Set(t.Context(), g.Key("recent"), 1, 0).Err())
		await(a, "group move "+g.Name+" --from c --to d --drain 0s", "its lagged state is older")
		if _, err := os.Stat(c.Dir + "/removed/" + g.Name + "/latest"); err != nil {
			t.Error(err)
		}
		if status, err := d.Node.Node.Admin().ForGroup(g.Name).Status(t.Context(), true); err != nil || status.Nodes[0].ApplyDelay != time.Hour {
			t.Errorf("d is not lagged in %s: %+v, %v", g.Name, status.Nodes, err)
		}
	}
	await(a, "group move g1 --from b --to d", "d is already a member")
	await(c, "switchover --group g1 --plan", "may only read the status")
	await(a, "node remove c", "c is a member of no group, and was removed")
	await(d, "slots status", "node c was removed from the cluster")
	await(a, "group move g1 --from d --to c --drain 0s", "moved from d to c")
}
