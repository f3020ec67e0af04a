//go:build integration

package server

import (
	"fmt"
	"testing"

	"repld/internal/redis/backend"
)

func awaitTimed(t *testing.T, l *backend.Latencies, reads, writes float64) {
	t.Helper()
	eventually(t, fmt.Sprintf("%v reads and %v writes are timed", reads, writes), func() bool {
		return l.Read.Buckets().Total() == reads && l.Write.Buckets().Total() == writes
	})
}

func TestEachRequestIsTimedOnceWhereItsClientIs(t *testing.T) {
	onStandby := new(backend.Latencies)
	pair := newForwardingPair(t, Options{Latencies: onStandby})
	onActive := pair.active.opts.Latencies
	for _, client := range []*peer{pair.client, pair.direct} {
		client.pipeline("SET k v", "GET k", "PING", "NOSUCH", "INCR n")
		client.pipeline("MULTI", "SET k v", "GET k", "EXEC", "MULTI", "GET k", "EXEC")
		for _, command := range []string{"MULTI", "INCR n", "INCR n", "EXEC", "MGET k n"} {
			client.do(command)
		}
	}
	awaitTimed(t, onStandby, 3, 4)
	awaitTimed(t, onActive, 3, 4)
}

func TestRequestsOfHeldBatchesAreTimed(t *testing.T) {
	onEventLoop(t, func(t *testing.T, s *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "INCR n")
		sendEvaluated(p, f, 2, "INCR n", "GET n")
		sendEvaluated(p, f, 3, "INCR n")
		awaitTimed(t, s.opts.Latencies, 0, 0)
		release()
		p.replies(4)
		awaitTimed(t, s.opts.Latencies, 1, 3)
	})
}

func TestActiveTimesForwardedCommandsThatMayBlock(t *testing.T) {
	onStandby := new(backend.Latencies)
	pair := newForwardingPair(t, Options{Latencies: onStandby})
	pair.client.do("RPUSH jobs 1 2 3")
	pair.client.do("BLMOVE jobs busy LEFT LEFT 5")
	pair.client.pipeline("BRPOP jobs 5", "LLEN jobs", "BRPOP none 0.01")
	pair.client.do("XREAD BLOCK 1 STREAMS events $")
	for _, command := range []string{"MULTI", "BRPOP jobs 5", "EXEC"} {
		pair.client.do(command)
	}
	awaitTimed(t, onStandby, 1, 2)
	awaitTimed(t, pair.active.opts.Latencies, 1, 3)
}
