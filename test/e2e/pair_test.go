//go:build e2e

package e2e

import (
	"fmt"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// TestPairWithDefaults runs two data nodes and a witness with automatic failover, sync.policy
// shrink and otherwise default settings. When either data node is killed, the other keeps accepting
// writes. The killed node then catches up and rejoins the sync set (R1, R6, R15).
//
// Faults: P1 (kill -9 of the active, and of the only standby, of a pair with a witness)
func TestPairWithDefaults(t *testing.T) {
	c := cluster.Processes(t, cluster.Spec{Nodes: append(cluster.Hot("a", "b"), cluster.Witness("w")), K: 1, Automatic: true, Token: "{}", Commit: 4 * time.Second})
	active, s := c.WaitActive(0, 30*time.Second)
	standby := c.Node(map[string]string{"a": "b", "b": "a"}[active.Name])
	counts := func(n *cluster.Node) { // waits until writes need both nodes again
		t.Helper()
		cluster.Until(t, 60*time.Second, func() error {
			if s, err := n.Status(); err != nil || s.Sync.K != 1 || s.Degraded != "" {
				return fmt.Errorf("%s: sync %s, %s, %v", n.Name, s.Sync, s.Degraded, err)
			}
			return nil
		})
	}
	writers := cluster.StartWriters(t, c, 4, active)
	writers.WaitAcked(100, 60*time.Second)
	standby.WaitCaughtUp(active, 60*time.Second)
	counts(active)

	active.Kill()
	_, s = c.WaitActive(s.Epoch, 60*time.Second, active.Name)
	writers.Move(standby)
	writers.WaitAcked(100, 60*time.Second)
	active.Start()
	active, standby = standby, active
	standby.WaitCaughtUp(active, 60*time.Second)
	counts(active)

	standby.Kill()
	writers.WaitAcked(100, 60*time.Second)
	standby.Start()
	standby.WaitCaughtUp(active, 60*time.Second)
	counts(active)
	writers.Stop()
	writers.Check(active)
}
