//go:build e2e

package clients

import (
	"slices"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// TestCachesThroughAgent runs rueidis and node-redis with their client-side caches, as the user
// app. Each reports a value once its cache has returned it, so a lost invalidation stops it.
//
// Faults: P1 (SIGKILL of the active under client-side caches behind an agent)
func TestCachesThroughAgent(t *testing.T) {
	testenv.Long(t)
	apps := map[string][]string{"rueidis": golang(t, "rueidis-socket"), "node-redis": npm(t, "noderedis-cache.cjs")}
	c := cluster.Initialized(t, harness.Spec{Init: harness.Init{
		Settings: func(*harness.Node) harness.Settings { return harness.Settings{"failover.backoff": "0s"} },
	}})
	agent := c.StartAgent(c.UserFolder("app"))
	all := counters{}
	for name, argv := range apps {
		if argv != nil {
			all[name] = new(counter)
			startProgram(t, c.Dir, name, append(slices.Clip(argv), agent.Socket, name), all[name].read)
		}
	}
	overFailovers(t, c, nil, func(after string) { all.progress(t, after) })
	all.report(t)
	for name, program := range all {
		if n := program.failures(); n > 0 {
			t.Errorf("%s has had %d errors", name, n)
		}
	}
}
