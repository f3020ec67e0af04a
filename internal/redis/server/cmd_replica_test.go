package server

import (
	"testing"

	"repld/internal/redis/backend"
	"repld/test/support/bubble"
)

// R33: REPLICAOF NO ONE succeeds only if the node accepts writes afterwards.
func TestReplicaOfNoOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		c := p.connect(p.active)
		expect(t, c.pipeline("REPLICAOF NO ONE", "MULTI", "SLAVEOF no one", "INCR n", "EXEC"),
			"+OK", "+OK", "+QUEUED", "+QUEUED", "[+OK :1]")
		p.state.set(func(f *fakeBackend) { f.knobs.status.Role = backend.RoleStandby })
		c.send("REPLICAOF NO ONE\r\n")
		c.expectPrefixes("-ERR only an operator")
	})
}
