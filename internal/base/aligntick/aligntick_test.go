package aligntick

import (
	"testing"
	"testing/synctest"
	"time"
)

// Tickers created at different times fire at multiples of their periods. An unread ticker does not
// block the others, and no goroutine leaks.
func TestTickersAreAligned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g scheduler
		began := time.Now()
		ticksAt := func(k Ticker, want time.Duration) {
			t.Helper()
			if at := (<-k.C).Sub(began); at != want {
				t.Errorf("tick at %s, want %s", at, want)
			}
		}
		g.enable()
		unread := g.newTicker(100)
		time.Sleep(30 * time.Nanosecond)
		a := g.newTicker(100)
		time.Sleep(30 * time.Nanosecond)
		b := g.newTicker(200)
		ticksAt(a, 100)
		ticksAt(a, 200)
		ticksAt(b, 200)
		unread.Stop()
		unread.Stop()
		ticksAt(a, 300)
		a.Stop()
		b.Stop()
		time.Sleep(250 * time.Nanosecond)

		a = g.newTicker(100) // a period that was no longer in use
		ticksAt(a, 600)
		a.Reset(400)
		ticksAt(a, 800)
		a.Stop()
		time.Sleep(400 * time.Nanosecond)

		a = new(scheduler).newTicker(300) // not aligned
		ticksAt(a, 1500)
		a.Stop()
	})
}
