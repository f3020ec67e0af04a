package raftstore

import (
	"testing"
	"testing/synctest"
	"time"
)

// A heartbeat waits for the tick, but never while a read of the token waits for it, whichever came first.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tick = time.Second
		p := pace{until: func() time.Duration { return tick }}
		holds := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			if p.hold(); time.Since(began) != want {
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
