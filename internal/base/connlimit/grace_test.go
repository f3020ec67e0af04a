package connlimit

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// burst admits n connections that each need most of the grace period to authenticate, and then
// leave. It returns how many were evicted.
func burst(t *testing.T, g *Limiter, n int) int64 {
	t.Helper()
	var lost atomic.Int64
	var all sync.WaitGroup
	for _, c := range conns("valid", n) {
		if err := g.Admit(t.Context(), c, nil); err != nil {
			t.Fatal(err)
		}
		all.Go(func() {
			defer g.Release(c)
			select {
			case <-time.After(g.o.Grace * 9 / 10):
				g.MarkAuthenticated(c)
			case <-c.closed:
				lost.Add(1)
			}
		})
	}
	all.Wait()
	return lost.Load()
}

// R29: a valid connection is not dropped for a newer one, but a stalled one is.
func TestBurstWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Options{Max: 8, WaitWhenFull: true})
		stalled := conns("valid", 1)[0]
		enter(t, g, stalled)
		before := Rejections()[Rejection{Client, "stalled"}]
		if lost := burst(t, g, 500); lost > 0 {
			t.Errorf("%d valid connections were evicted", lost)
		}
		if n := Rejections()[Rejection{Client, "stalled"}] - before; n != 1 || !stalled.isClosed() {
			t.Errorf("%d evictions were counted, want that of the stalled connection", n)
		}
	})
}

// Silent connections pass within two grace periods, even if they leave before they are evicted.
// After the flood, bursts wait again.
func TestFloodDelayIsBounded(t *testing.T) {
	for _, stay := range []time.Duration{100 * time.Millisecond, 900 * time.Millisecond, time.Hour} {
		for _, hosts := range []int{1, 1000} {
			synctest.Test(t, func(t *testing.T) {
				g := New(Options{Max: 8, WaitWhenFull: true})
				began := time.Now()
				for i := range 1000 {
					c := conns(fmt.Sprint(i%hosts), 1)[0]
					enter(t, g, c)
					time.AfterFunc(stay, func() { _ = c.Close() })
				}
				if took := time.Since(began); took > 2*g.o.Grace {
					t.Errorf("connections of %d hosts that stay for %v took %v", hosts, stay, took)
				}
				time.Sleep(stay + 2*g.o.Grace)
				if lost := burst(t, g, 50); lost > 0 {
					t.Errorf("%d valid connections were evicted after the flood", lost)
				}
			})
		}
	}
}

// R29: connections that are served, and then leave while idle, do not shorten the grace period.
func TestServedConnectionsAreNoFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Options{Max: 1, WaitWhenFull: true, OnEvict: func(_ net.Conn, why error) { t.Error(why) }})
		for _, c := range conns("valid", 20) {
			enter(t, g, c)
			g.MarkAuthenticated(c)
			g.MarkIdle(c)
			time.AfterFunc(g.o.Grace*9/10, func() { _ = c.Close() })
			t.Cleanup(func() { _ = c.Close() })
		}
	})
}

func TestWaitingForTheNodeIsNotStalling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Options{Max: 1, WaitWhenFull: true})
		c := conns("h", 2)
		defer func() { _ = c[1].Close() }()
		enter(t, g, c[0])
		g.MarkBusy(c[0])
		time.AfterFunc(time.Minute, func() { g.MarkIdle(c[0]) })
		began := time.Now()
		enter(t, g, c[1])
		if took, want := time.Since(began), time.Minute+g.o.Grace; took != want {
			t.Errorf("evicted after %v, want %v", took, want)
		}
	})
}
