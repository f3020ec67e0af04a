//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// TestLastSurvivor leaves one data node running out of two data nodes and a witness. Without
// operator consent, it reports which nodes are missing and what to do. With consent it serves
// alone, and resumes automatically after a restart. The other nodes rejoin when they return,
// regardless of what they decided in the meantime (R2, R5, R15).
// Faults: M6 (one data node survives out of two data nodes and a witness)
func TestLastSurvivor(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{
		Nodes: append(cluster.Hot("a", "b"), cluster.Witness("w")), K: 1, Automatic: true, Token: "{store: raft}", Shrink: time.Second, Failover: "  startup: 1s",
	})
	dead, status := c.WaitActive(0, 60*time.Second)
	left := map[string]*cluster.Node{"a": c.Node("b"), "b": c.Node("a")}[dead.Name]
	w := c.Node("w")
	write(t, dead, "before")
	left.WaitCaughtUp(dead, 60*time.Second)
	dead.Kill()
	w.Kill()

	none := 0
	_, err := left.Promote(admin.PromoteRequest{Sync: &none})
	if err == nil || !strings.Contains(err.Error(), "1 of 3 voters") || !strings.Contains(err.Error(), "missing: ") || !strings.Contains(err.Error(), "--allow-data-loss") {
		t.Fatalf("a promotion without a majority says: %v", err)
	}
	consent := admin.PromoteRequest{Sync: &none, AllowDataLoss: true}
	r, err := left.Promote(consent)
	if err != nil || len(r.ExcludedVoters) != 2 || r.Epoch <= status.Epoch+1 || r.LossSummary == "" {
		t.Fatalf("with consent: %+v, %v", r, err)
	}
	write(t, left, "alone")
	if r, err := left.Promote(consent); err != nil || !r.Already {
		t.Fatalf("once more: %+v, %v", r, err)
	}
	left.Kill()
	left.Start()
	_, status = c.WaitActive(r.Epoch, 60*time.Second, dead.Name, w.Name)
	write(t, left, "again")

	dead.Start()
	w.Start()
	dead.WaitCaughtUp(left, 60*time.Second)
	for _, n := range c.Nodes() {
		waitVoters(t, n, 3)
	}
	cluster.Until(t, 60*time.Second, func() error {
		s, err := clusterStatus(w)
		if err == nil && (s.Active != left.Name || s.Sync.K != 1 || len(s.Nodes) != 3 || slices.ContainsFunc(s.Nodes, func(n admin.NodeStatus) bool { return n.Epoch != status.Epoch })) {
			err = fmt.Errorf("active %s, sync %s, alarms %v", s.Active, s.Sync, s.Alarms)
		}
		return err
	})
	left.Kill()
	if next, _ := c.WaitActive(status.Epoch, 60*time.Second, left.Name); next != dead {
		t.Fatalf("%s took over", next.Name)
	}
	for _, key := range []string{"before", "alone", "again"} {
		if got, err := dead.Redis().Get(t.Context(), key).Result(); got != key {
			t.Errorf("%s is %q, %v", key, got, err)
		}
	}
}

// write retries a write until the node accepts it.
func write(t *testing.T, n *cluster.Node, key string) {
	t.Helper()
	cluster.Until(t, 60*time.Second, func() error { return n.Redis().Set(t.Context(), key, key, 0).Err() })
}
