package doze

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func dozes(b *Bell) bool {
	b.Rung()
	b.Will()
	b.Doze(true)
	return b.Dozing()
}

// Tickers, listeners and waiters follow the state of the Signal.
func TestBell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBell()
		var told []bool
		b.Listen(func(dozing bool) { told = append(told, dozing) })
		ticksIn := func(c <-chan time.Time, want time.Duration) {
			t.Helper()
			began := time.Now()
			if took := (<-c).Sub(began); took != want {
				t.Errorf("a tick after %s, want %s", took, want)
			}
		}
		early := b.Ticker(time.Second, time.Minute)
		defer early.Stop()
		ticksIn(early.C, time.Second)
		if !dozes(b) {
			t.Fatal("it does not doze")
		}
		ticksIn(early.C, time.Minute)
		late := b.Ticker(time.Second, time.Minute)
		ticksIn(late.C, time.Minute)
		late.Stop()

		woken := b.Woken()
		time.AfterFunc(time.Second, b.Ring)
		began := time.Now()
		if <-woken; time.Since(began) != time.Second {
			t.Errorf("woken after %s", time.Since(began))
		}
		synctest.Wait()
		ticksIn(early.C, time.Second)
		select {
		case <-late.C:
			t.Error("waking started a ticker that was stopped")
		default:
		}

		dozes(b)
		if b.Doze(false); !b.Willing() || b.Dozing() {
			t.Error("a peer that woke took this node's willingness")
		}
		b.Ring()
		b.Ring()
		if want := []bool{true, false, true, false, false}; !slices.Equal(told, want) {
			t.Errorf("told %v, want %v", told, want)
		}
	})
}

// A Wake between any two steps of quiescing is never lost.
func TestRingIsNotLost(t *testing.T) {
	for before := range 3 {
		b := NewBell()
		b.Rung()
		for i, step := range []func(){b.Will, func() { b.Doze(true) }, func() {}} {
			if i == before {
				b.Ring()
			}
			step()
		}
		if b.Willing() || b.Dozing() || !b.Rung() || b.Rung() {
			t.Errorf("a ring before step %d was lost", before)
		}
	}
}
