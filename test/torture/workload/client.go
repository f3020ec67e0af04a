package workload

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/torture/history"
	"repld/test/torture/serial"
)

// replyTimeout must exceed client.forward_wait, so that the server decides an outcome.
const replyTimeout = 20 * time.Second

// Route is one path to the active of a group: a forwarding socket or port, Sentinel, or redirects.
// Exactly one of Socket, Addr, Sentinels and Cluster is set.
type Route struct {
	Name      string
	Socket    string
	Addr      string
	Sentinels []string
	Master    string // the group's name in Sentinel
	Cluster   *Redirector

	User, Password string
	TLS            *tls.Config // not used on a socket
	// Dial connects to the addresses of Cluster. The default dials from this process.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// open returns a client that does not retry.
func (r Route) open(timeout time.Duration) *redis.Client {
	if r.Sentinels != nil {
		return redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: r.Master, SentinelAddrs: r.Sentinels,
			Username: r.User, Password: r.Password, TLSConfig: r.TLS,
			MaxRetries: -1, DialerRetries: 1, ReadTimeout: timeout, WriteTimeout: timeout,
			Protocol: 2, DisableIdentity: true,
		})
	}
	o := &redis.Options{
		Username: r.User, Password: r.Password,
		MaxRetries: -1, DialerRetries: 1, ReadTimeout: timeout, WriteTimeout: timeout,
		Protocol: 2, DisableIdentity: true,
	}
	switch {
	case r.Cluster != nil:
		return r.Cluster.open(o, r)
	case r.Socket != "":
		o.Network, o.Addr = "unix", r.Socket
	default:
		o.Addr, o.TLSConfig = r.Addr, r.TLS
	}
	return redis.NewClient(o)
}

// client sends one pipeline at a time. Other goroutines read only its atomic fields.
type client struct {
	load  *Load
	route Route
	redis *redis.Client
	rnd   *rand.Rand

	lastSuccess atomic.Pointer[time.Time] // start of the last step without an error
	lastError   atomic.Pointer[error]
}

func (l *Load) newClient(route Route, timeout time.Duration) *client {
	return &client{
		load: l, route: route, redis: route.open(timeout),
		rnd: rand.New(rand.NewPCG(l.seeds.Uint64(), 0)),
	}
}

func (c *client) close() { _ = c.redis.Close() }

func (c *client) reconnect() {
	c.close()
	c.redis = c.route.open(replyTimeout)
}

// send executes requests as one pipeline and records them.
func (c *client) send(ctx context.Context, requests ...request) ([]serial.Txn, error) {
	txns, err := c.execute(ctx, requests...)
	c.load.record(txns)
	return txns, err
}

// execute sends one pipeline. It returns a transaction for each request, and the first error.
func (c *client) execute(ctx context.Context, requests ...request) (_ []serial.Txn, first error) {
	pipe := c.redis.Pipeline()
	replies := make([]*redis.Cmd, len(requests))
	for i, r := range requests {
		for _, args := range r.commands {
			replies[i] = pipe.Do(ctx, args...)
		}
	}
	id, start := c.load.nextID(), time.Since(c.load.origin)
	_, pipeErr := pipe.Exec(ctx)
	end := time.Since(c.load.origin)

	txns := make([]serial.Txn, len(requests))
	for i, r := range requests {
		t := serial.Txn{
			Client: c.route.Name, Pipeline: id, Start: start, End: end,
			Outcome: serial.Committed, Ops: r.ops, Stale: c.route.Cluster != nil && c.route.Cluster.ReadOnly,
		}
		reply, err := replies[i].Result()
		if reply == nil && err == nil { // go-redis leaves a command unset after some dial errors
			err = fmt.Errorf("no reply: %v", pipeErr)
		}
		refused := history.OutcomeOf(err) == history.Refused
		if err == nil || err == redis.Nil { // a wrapped Nil is from Sentinel, and is not a reply
			err = r.decode(reply)
		}
		if err != nil {
			t.Outcome, t.Error, first = serial.Unknown, err.Error(), cmp.Or(first, err)
		}
		if refused {
			t.Outcome = serial.Refused
		}
		if errors.Is(err, errMalformed) {
			c.load.recordMalformed(fmt.Errorf("%v: %w", t, err))
		}
		txns[i] = t
	}
	return txns, first
}
