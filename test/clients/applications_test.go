//go:build e2e

package clients

import (
	"slices"
	"testing"
)

// TestApplications checks that unmodified libraries on one node's socket keep working across a
// failover and a switchover: Express sessions in connect-redis, Socket.IO broadcasts, redsync locks
// and redis_rate limits. Each program increments a counter and must never report a value twice.
//
// Faults: P1 (SIGKILL of the active under sessions, locks and rate limits)
func TestApplications(t *testing.T) {
	apps := map[string][]string{"connect-redis": npm(t, "session.mjs"), "Socket.IO": npm(t, "socketio.cjs"), "redsync": golang(t, "redsync"), "redis_rate": golang(t, "redis_rate")}
	c, home := startForwardingCluster(t)
	all := counters{}
	for name, argv := range apps {
		if argv != nil {
			all[name] = new(counter)
			startProgram(t, c.Dir, name, append(slices.Clip(argv), home.Socket), all[name].read)
		}
	}
	overFailovers(t, c, home, func(after string) { all.progress(t, after) })
	all.report(t)
}
