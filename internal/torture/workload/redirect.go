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

	target    atomic.Pointer[string]
	seedsUsed atomic.Int64
}

func (r *Redirector) open(o *redis.Options, config *tls.Config) *redis.Client {
	o.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) { return r.dial(ctx, config) }
	client := redis.NewClient(o)
	client.AddHook(movedHook{r})
	return client
}

func (r *Redirector) dial(ctx context.Context, config *tls.Config) (net.Conn, error) {
	addr := r.target.Load()
	if addr == nil {
		addr = &r.Seeds[int(r.seedsUsed.Add(1))%len(r.Seeds)]
		r.target.CompareAndSwap(nil, addr)
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: config}
	conn, err := dialer.DialContext(ctx, "tcp", *addr)
	if err != nil {
		r.target.CompareAndSwap(addr, nil)
	}
	return conn, err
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
