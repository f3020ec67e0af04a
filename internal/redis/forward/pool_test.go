package forward

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// slowActive counts the attempts to open a link, and completes none.
type slowActive struct {
	Forwarder
	opening atomic.Int64
}

func (a *slowActive) Open(ctx context.Context) (net.Conn, Version, error) {
	a.opening.Add(1)
	<-ctx.Done()
	return nil, 0, ctx.Err()
}

// After a failover, a writer does not wait until all blocked workers have their links.
func TestWriterPassesWaitingWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		active := &slowActive{}
		p := NewPool(PoolOptions{From: active})
		acquire := func(blocking bool) {
			c := p.NewClient()
			c.SetBlocking(blocking)
			go func() { _, _ = c.Acquire(t.Context()) }()
			synctest.Wait()
		}
		for range 2 * maxOpening {
			acquire(true)
		}
		acquire(false)
		if n := active.opening.Load(); n != maxOpening+1 {
			t.Errorf("%d links are being opened, want %d", n, maxOpening+1)
		}
	})
}
