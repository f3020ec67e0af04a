package workload

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// dialTimeout lets a client leave a paused node, which accepts connections but does not answer.
const dialTimeout = time.Second

// Redirector finds a group's active in cluster mode. New connections go to the address in the last
// MOVED reply, or to the next seed if that address fails. A stock cluster client cannot be used,
// because it repeats commands whose outcome is unknown.
type Redirector struct {
	Seeds []string
	// ReadOnly sends READONLY on each connection, and stays with the seeds instead of following
	// MOVED.
	ReadOnly bool

	target    atomic.Pointer[string]
	seedsUsed atomic.Int64
}

func (r *Redirector) open(o *redis.Options, route Route) *redis.Client {
	o.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) { return r.dial(ctx, route) }
	if r.ReadOnly {
		o.OnConnect = func(ctx context.Context, c *redis.Conn) error { return c.ReadOnly(ctx).Err() }
		return redis.NewClient(o)
	}
	client := redis.NewClient(o)
	client.AddHook(movedHook{r})
	return client
}

func (r *Redirector) dial(ctx context.Context, route Route) (net.Conn, error) {
	addr := r.target.Load()
	if addr == nil {
		addr = &r.Seeds[int(r.seedsUsed.Add(1))%len(r.Seeds)]
		r.target.CompareAndSwap(nil, addr)
	}
	conn, err := route.dialTLS(ctx, *addr)
	if err != nil {
		r.target.CompareAndSwap(addr, nil)
	}
	return conn, err
}

func (r Route) dialTLS(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if r.Dial == nil {
		r.Dial = new(net.Dialer).DialContext
	}
	raw, err := r.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	config := r.TLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(addr) // the address was just dialed
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return conn, nil
}

// movedHook is a redis.Hook that passes the addresses in MOVED replies to a Redirector.
type movedHook struct{ redirector *Redirector }

func (h movedHook) observe(err error) error {
	if addr, moved := redis.IsMovedError(err); moved {
		h.redirector.target.Store(&addr)
	}
	return err
}

func (movedHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h movedHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return h.observe(next(ctx, cmd)) }
}

func (h movedHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return h.observe(next(ctx, cmds)) }
}
