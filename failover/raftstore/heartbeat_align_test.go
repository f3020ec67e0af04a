package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/quiesce"
)

// A heartbeat is delayed until the tick unless a token read is waiting for it, whichever started
// first.
func TestHeartbeatAligner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tick = time.Second
		p := heartbeatAligner{delay: func(bool) time.Duration { return tick }}
		holds := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			if p.wait(true); time.Since(began) != want {
				t.Errorf("held for %s, want %s", time.Since(began), want)
			}
		}
		holds(tick)
		ends := make(chan func(), 1)
		time.AfterFunc(tick/4, func() { ends <- p.suspend() })
		holds(tick / 4)
		p.suspend()()
		holds(0)
		(<-ends)()
		holds(tick)
	})
}

// A voter that answers too slowly for two heartbeats in a timeout keeps the group awake.
func TestSlowVoterKeepsGroupAwake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := heartbeatAligner{signal: quiesce.NewSignal(), maxRoundTrip: time.Second}
		p.signal.ConsumeWake()
		for _, took := range []time.Duration{p.maxRoundTrip, p.maxRoundTrip + 1} {
			if p.observeRoundTrip(time.Now().Add(-took)); p.signal.ConsumeWake() != (took > p.maxRoundTrip) {
				t.Errorf("after an answer that took %s", took)
			}
		}
	})
}
