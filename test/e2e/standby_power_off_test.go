//go:build e2e

package e2e

import (
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// R39: with the settings of replctl init --allow-one-copy, a silent standby pauses writes about as
// long as a silent active. The test measures time, so it runs alone.
//
// Faults: W1 (power-off of the only standby of a pair with a witness)
func TestStandbyPowerOff(t *testing.T) {
	const longestPause = 1500 * time.Millisecond
	c := cluster.Initialized(t, harness.Spec{
		Nodes: append(harness.Hot("a", "b"), harness.Witness("w")), Network: harness.Namespaces,
	})
	active, _ := c.WaitActive(0, waitLong)
	standby := c.Node(map[string]string{"a": "b", "b": "a"}[active.Name])
	client := c.Connect(active.OverSocket(c.User("app")))
	write := func() { cluster.Must(t, client.Incr(t.Context(), "count").Err()) }
	for range testenv.Size(1, 5) {
		write()
		began := time.Now()
		standby.PowerOff()
		write()
		pause := time.Since(began)
		t.Logf("writes paused for %v", pause)
		if pause > longestPause {
			t.Errorf("want at most %v", longestPause)
		}
		standby.PowerOn()
		c.WaitHealthy()
	}
	active.Verify()
}
