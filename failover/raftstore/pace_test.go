package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/doze"
)

// A heartbeat is delayed until the tick unless a token read is waiting for it, whichever started
// first.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tick = time.Second
		p := pace{until: func(bool) time.Duration { return tick }}
		holds := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			if p.hold(true); time.Since(began) != want {
				t.Errorf("held for %s, want %s", time.Since(began), want)
			}
		}
		holds(tick)
		ends := make(chan func(), 1)
		time.AfterFunc(tick/4, func() { ends <- p.urge() })
		holds(tick / 4)
		p.urge()()
		holds(0)
		(<-ends)()
		holds(tick)
	})
}

// A voter that answers too slowly for two heartbeats in a timeout keeps the group awake.
func TestFarVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace{bell: doze.NewBell(), slow: time.Second}
		p.bell.Rung()
		for _, took := range []time.Duration{p.slow, p.slow + 1} {
			if p.answered(time.Now().Add(-took)); p.bell.Rung() != (took > p.slow) {
				t.Errorf("after an answer that took %s", took)
			}
		}
	})
}
