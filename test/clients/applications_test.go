//go:build e2e

package clients

import (
	"slices"
	"testing"
)

// TestApplications: what is built on Redis clients goes on, unmodified, on the socket of one node, although the active is killed, another one takes over, and the group is handed over: sessions of express in
// connect-redis, broadcasts of Socket.IO, locks of redsync and limits of redis_rate. Each counts, and tells a number only once.
//
// Faults: P1 (SIGKILL of the active under sessions, locks and rate limits)
func TestApplications(t *testing.T) {
	apps := map[string][]string{"connect-redis": npm(t, "session.cjs"), "Socket.IO": npm(t, "socketio.cjs"), "redsync": golang(t, "redsync"), "redis_rate": golang(t, "redis_rate")}
	c, home := forwarding(t)
	all := counters{}
	for name, argv := range apps {
		if argv != nil {
			all[name] = new(counter)
			startProgram(t, c, name, append(slices.Clip(argv), home.Socket), all[name].read)
		}
	}
	overFailovers(t, c, home, func(after string) { all.progress(t, after) })
	all.report(t)
}
