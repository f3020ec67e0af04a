//go:build e2e

package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// TestLargeValueCausesNoFailover writes, replicates and reads a large value under concurrent
// writes, and checks that no failover occurs. It uses 32 MiB, or 400 MiB and the default timeouts
// with NIGHTLY=1, which needs a quiet machine.
func TestLargeValueCausesNoFailover(t *testing.T) {
	size, spec := 32<<20, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true}
	if os.Getenv("NIGHTLY") == "1" {
		size, spec.Suspect = 400<<20, defaultSuspectTimeout
	}
	c := cluster.Processes(t, spec)
	active, before := c.WaitActive(0, time.Minute)
	writers := cluster.StartWriters(t, c, 4, active)
	writers.WaitAcked(100, time.Minute)
	value := strings.Repeat("x", size)
	if err := active.Redis().Set(t.Context(), "large", value, 0).Err(); err != nil {
		t.Fatal(err)
	}
	cluster.Until(t, time.Minute, func() error { // reads are refused while a lease has lapsed
		got, err := active.Redis().Get(t.Context(), "large").Result()
		if got != value && (err == nil || !cluster.Refused(err)) {
			t.Fatalf("%d bytes were read of %d, %v", len(got), size, err)
		}
		return err
	})
	writers.Stop()
	for _, n := range c.Others(active.Name) {
		n.WaitCaughtUp(active, time.Minute)
	}
	if after, err := active.Status(); err != nil || after.Epoch != before.Epoch || after.Role != before.Role {
		t.Fatalf("%s at epoch %d, %v; before: %s at epoch %d", after.Role, after.Epoch, err, before.Role, before.Epoch)
	}
	writers.Check(active)
}
