//go:build e2e

package clients

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// TestRepeatedPipelines covers go-redis's default of resending a whole pipeline when the first
// reply is a retryable error. A client on each node pipelines GET and INCR, and the INCR arrives at
// the worst moment. Across switchovers and a kill, no increment may be lost, and none may be
// duplicated unless its reply was lost (R1, R13, R17).
//
// Faults: K8 (the rest of a refused pipeline arrives when the node has become active); P1 (SIGKILL
// of the active under go-redis with its default retries)
func TestRepeatedPipelines(t *testing.T) {
	c := startSentinelCluster(t, cluster.Spec{})
	a, b, x := c.Node("a"), c.Node("b"), c.Node("c")
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	counters := map[*cluster.Node]*retryingClient{}
	for _, n := range c.Nodes() {
		r := &retryingClient{ctx: ctx, node: n}
		counters[n] = r
		all.Go(func() { r.run(t) })
	}
	move := func(to *cluster.Node, how func()) {
		t.Helper()
		r := counters[to]
		wait := func(what string, ok func() bool) {
			t.Helper()
			cluster.Until(t, limit, func() error {
				if !ok() && !t.Failed() {
					return fmt.Errorf("the client of %s %s", to.Name, what)
				}
				return nil
			})
		}
		wait("holds no INCR behind a refused GET", r.incrDelayed.Load)
		before := r.done.Load()
		how()
		wait("does not go on", func() bool { return r.done.Load() > before+20 })
	}
	move(b, func() { switchover(t, a, b) })
	move(x, func() {
		b.Kill()
		x.MustPromote()
		b.Start()
	})
	move(a, func() { switchover(t, x, a) })
	cancel()
	all.Wait()
	for n, r := range counters {
		if got, err := a.Redis().Get(t.Context(), n.Name).Int64(); err != nil || got < r.minValue || got > r.maxValue {
			t.Errorf("the counter of %s ends at %d, %v; want %d to %d", n.Name, got, err, r.minValue, r.maxValue)
		}
	}
}

// retryingClient increments its own key on one node, regardless of the node's role.
type retryingClient struct {
	ctx         context.Context
	node        *cluster.Node
	incrDelayed atomic.Bool  // an INCR is held back after a refused GET
	done        atomic.Int64 // pipelines that succeeded
	lost        atomic.Int64 // INCRs whose connection closed before the reply

	minValue, maxValue int64 // bounds on the key's value; owned by run
}

func (r *retryingClient) run(t *testing.T) {
	// A timed-out INCR could execute among later ones.
	rdb := redis.NewClient(&redis.Options{Addr: r.node.TCP, Dialer: r.dial, ReadTimeout: time.Minute})
	defer rdb.Close()
	for r.ctx.Err() == nil {
		p := rdb.Pipeline()
		get, incr := p.Get(r.ctx, r.node.Name), p.Incr(r.ctx, r.node.Name)
		_, _ = p.Exec(r.ctx) // each command has its own error
		r.maxValue += r.lost.Swap(0)
		now, err := incr.Result()
		if err != nil {
			if redis.HasErrorPrefix(err, "UNKNOWN") {
				r.maxValue++
			}
			continue
		}
		if was, err := get.Int64(); now <= r.minValue || now > r.maxValue+1 || err == nil && was != now-1 {
			t.Errorf("at %s GET says %d (%v) and INCR %d; before them the key was %d to %d", r.node.Name, was, err, now, r.minValue, r.maxValue)
			return
		}
		r.minValue, r.maxValue = now, now
		r.done.Add(1)
	}
}

func (r *retryingClient) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &delayingConn{Conn: conn, in: bufio.NewReader(conn), r: r}, nil
}

// awaitActive returns when the node takes writes, or the test ends.
func (r *retryingClient) awaitActive() {
	r.incrDelayed.Store(true)
	defer r.incrDelayed.Store(false)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for r.ctx.Err() == nil {
		if s, err := r.node.Status(); err == nil && s.Role == admin.RoleActive {
			return
		}
		<-tick.C
	}
}

// delayingConn delivers a pipeline's INCR only after the GET is answered. If the GET was refused,
// it also waits until the node is active.
type delayingConn struct {
	net.Conn
	in   *bufio.Reader
	r    *retryingClient
	sent bool // the current pipeline's INCR has been sent
}

func (c *delayingConn) Write(p []byte) (int, error) {
	c.sent = false
	at := bytes.Index(p, []byte("*2\r\n$4\r\nincr"))
	if at < 0 {
		return c.Conn.Write(p)
	}
	if n, err := c.Conn.Write(p[:at]); err != nil {
		return n, err
	}
	_ = c.SetDeadline(time.Time{}) // hide the delay from the client
	first, err := c.in.Peek(1)
	if err != nil {
		return at, err
	}
	if first[0] == '-' {
		c.r.awaitActive()
	}
	c.sent = true
	n, err := c.Conn.Write(p[at:])
	return at + n, err
}

func (c *delayingConn) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	if err != nil && c.sent {
		c.sent = false
		c.r.lost.Add(1)
	}
	return n, err
}
