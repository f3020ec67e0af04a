package forward

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// silentActive counts the links that are opened, and greets none.
type silentActive struct {
	Forwarder
	mux    *Mux // nil: each link is a stream
	opened atomic.Int64
}

func (a *silentActive) Open(context.Context) (net.Conn, Version, error) {
	a.opened.Add(1)
	if a.mux == nil {
		near, _ := net.Pipe()
		return near, VersionOutcomes, nil
	}
	c, err := a.mux.Open()
	return c, VersionOutcomes, err
}

// R29: a burst of clients gets its channels in one round trip, but takes only a few streams.
func TestOnlyStreamsWaitForOtherGreetings(t *testing.T) {
	const clients = 3 * maxOpening
	synctest.Test(t, func(t *testing.T) {
		for want, active := range map[int64]*silentActive{maxOpening: {}, clients: {mux: newMux(nil, withWindows)}} {
			p := NewPool(PoolOptions{From: active})
			for range clients {
				go func() { _, _ = p.Get(t.Context()) }()
			}
			synctest.Wait()
			if n := active.opened.Load(); n != want {
				t.Errorf("%d links were opened, want %d", n, want)
			}
		}
	})
}
