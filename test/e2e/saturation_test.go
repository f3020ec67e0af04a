//go:build e2e

package e2e

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
)

// TestSaturatedCPU checks that CPU starvation causes no failover with the default settings. Four
// busy processes per core compete with the nodes and 16 writers, and the epoch must not change. It
// runs for 3 seconds, for 10 minutes with NIGHTLY=1, or for the duration in SATURATE.
//
// Faults: P4 (starved hosts: no false failover)
func TestSaturatedCPU(t *testing.T) {
	lasts := 3 * time.Second
	if os.Getenv("NIGHTLY") == "1" {
		lasts = 10 * time.Minute
	}
	if s := os.Getenv("SATURATE"); s != "" {
		d, err := time.ParseDuration(s)
		if err != nil {
			t.Fatalf("SATURATE: %v", err)
		}
		lasts = d
	}
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Suspect: defaultSuspectTimeout})
	active, before := c.WaitActive(0, 60*time.Second)
	writers := cluster.StartWriters(t, c, 16, active)
	writers.WaitAcked(100, 60*time.Second)
	ctx, cancel := context.WithTimeout(t.Context(), lasts)
	defer cancel()
	var hogs []*proc.Process
	for range 4 * runtime.NumCPU() {
		hogs = append(hogs, proctest.Start(t, exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")))
	}
	for _, hog := range hogs {
		<-hog.Done() // ended by the context
	}
	after, err := active.Status()
	if err != nil || after.Epoch != before.Epoch || after.Role != before.Role {
		t.Fatalf("after %s without CPU to spare: %s at epoch %d, %v; before: %s at epoch %d", lasts, after.Role, after.Epoch, err, before.Role, before.Epoch)
	}
	t.Logf("%s with load, %d writes acked, no failover", lasts, writers.Acked())
	writers.Stop()
	writers.Check(active)
}
