//go:build e2e

package e2e

import (
	"path/filepath"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/strace"
	"repld/test/support/testenv"
)

// R36: a group that could not be closed does not stay down after its disk has recovered.
// Faults: D17 (a sync hangs)
func TestProcessExitsToReopenGroupAfterDiskHang(t *testing.T) {
	testenv.Long(t)
	if why := strace.SkipReason(); why != "" {
		testenv.Missing(t, "strace", "%s", why)
	}
	t.Parallel()
	spec := threeDataNodes()
	spec.ExtraConfig = withGroups(2)
	c := cluster.Processes(t, spec)
	a, b := c.Node("a"), c.Node("b")
	waitHealthy(t, a)
	expectReplctl(t, a, "", "switchover", "--all", "--off", "b")
	waitHealthy(t, a)
	hang, err := strace.DelaySyncs(b.Process().PID(), filepath.Join(t.TempDir(), "strace"), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	defer hang.Kill()
	write(t, c.Group("g1").Node("a"), "during")
	expectReplctl(t, b, "!repld exits to reopen it", "status", "g1")
	hang.Kill()
	waitExited(t, b)
	if code := b.Process().State().ExitCode(); code != 1 {
		t.Errorf("the exit code is %d, which a service manager takes for final", code)
	}
	b.Start()
	waitHealthy(t, a)
}
