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
	mux    *Mux
	opened atomic.Int64
}

func (a *silentActive) Open(context.Context) (net.Conn, error) {
	a.opened.Add(1)
	return a.mux.Open()
}

// R29: a burst of clients gets its links in one round trip.
func TestLinksDoNotWaitForOtherGreetings(t *testing.T) {
	const clients = 100
	synctest.Test(t, func(t *testing.T) {
		active := &silentActive{mux: newMux(nil, MuxOptions{})}
		p := NewPool(PoolOptions{From: active})
		for range clients {
			go func() { _, _ = p.Get(t.Context(), ForRequest) }()
		}
		synctest.Wait()
		if n := active.opened.Load(); n != clients {
			t.Errorf("%d links were opened, want %d", n, clients)
		}
	})
}
