package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// discoverActive probes all nodes concurrently and selects the active with the highest epoch. Once
// a node reports that it is active in the highest epoch seen or a later one, which a known-stale
// active cannot do, find waits only briefly for the others. If the active is unreachable, it uses a
// node that forwards commands to it.
func (c *Client) discoverActive(ctx context.Context) (target, error) {
	addrs := slices.Clone(c.o.Addrs)
	var errs []error
	for _, a := range c.querySentinels(ctx) {
		if !slices.Contains(addrs, a) {
			addrs = append(addrs, a)
		}
	}
	type answer struct {
		t   target
		err error
	}
	answers := make(chan answer, len(addrs))
	var best target
	for _, addr := range addrs {
		go func() {
			t, err := c.probe(ctx, addr)
			answers <- answer{t, err}
		}()
	}
	var late <-chan time.Time
	for left := len(addrs); left > 0; {
		select {
		case a := <-answers:
			left--
			if a.err != nil {
				errs = append(errs, a.err)
				continue
			}
			if best.pool != nil && !a.t.betterThan(best) {
				a.t.drop()
				continue
			}
			if best.pool != nil {
				best.drop()
			}
			best = a.t
			if late == nil {
				late = time.After(c.discoveryGrace)
			}
			continue
		case <-late:
		case <-ctx.Done():
		}
		go func(n int) { // discard late replies
			for range n {
				if a := <-answers; a.err == nil {
					a.t.drop()
				}
			}
		}(left)
		break
	}
	if best.pool == nil {
		return target{}, c.discoveryError(errs)
	}
	return c.adoptTarget(best)
}

// discoveryError returns the error of a search that has found no active. errs are those of the
// probes.
func (c *Client) discoveryError(errs []error) error {
	if len(errs) == 0 {
		return errors.New("no node or Sentinel has named one")
	}
	denied := 0
	for _, err := range errs {
		op, ok := errors.AsType[*net.OpError](err)
		if ok && op.Net == "unix" && errors.Is(err, fs.ErrPermission) {
			denied++
		}
	}
	// A client that has had access keeps trying: a restarting node may be recreating its socket.
	if denied == len(c.o.Addrs) && len(c.o.Sentinels) == 0 && c.Epoch() == 0 {
		errs = append(errs, errNoAccess)
	}
	return errors.Join(errs...)
}

// probe asks one node whether it is the active.
func (c *Client) probe(ctx context.Context, addr string) (target, error) {
	ctx, cancel := context.WithTimeout(ctx, c.o.Probe)
	defer cancel()
	// dial here, as go-redis would log failures to stderr.
	first, err := c.dial(ctx, networkOf(addr), addr)
	if err != nil {
		return target{}, fmt.Errorf("%s: %w", addr, err)
	}
	r := redis.NewClient(c.redisOptions(addr, first))
	reply, err := r.Do(ctx, "REPLD.EPOCH", c.Epoch()).Result()
	if err == nil {
		var t target
		if t, err = parseEpoch(addr, reply); err == nil {
			t.pool = &pool{client: r}
			return t, nil
		}
	}
	return target{}, errors.Join(fmt.Errorf("%s: %w", addr, err), r.Close())
}

func parseEpoch(addr string, reply any) (target, error) {
	m, ok := reply.(map[any]any)
	if !ok {
		return target{}, fmt.Errorf("unexpected reply %v to REPLD.EPOCH: is this a repld node?", reply)
	}
	epoch, ok := m["epoch"].(int64)
	role, _ := m["role"].(string)
	forwards, _ := m["forwards"].(bool)
	if !ok || role != "active" && !forwards {
		return target{}, fmt.Errorf("node %v is %v in epoch %v", m["node"], m["role"], m["epoch"])
	}
	return target{addr: addr, epoch: epoch, forwards: role != "active"}, nil
}

// betterThan reports whether t is preferable: it has a higher epoch, or is the active itself rather
// than a forwarding node.
func (t target) betterThan(than target) bool {
	return t.epoch > than.epoch || t.epoch == than.epoch && than.forwards && !t.forwards
}

// redisOptions returns the go-redis options for one node, with retries disabled. Each new
// connection sends the highest epoch seen, so that a stale node rejects it. first is an established
// connection, which is used for the first command.
func (c *Client) redisOptions(addr string, first net.Conn) *redis.Options {
	dialed := make(chan net.Conn, 1)
	dialed <- first
	return &redis.Options{
		Network: networkOf(addr), Addr: addr, Username: c.o.User, Password: c.o.Password, DB: c.o.Database, Protocol: 3, MaxRetries: -1, PoolSize: c.o.PoolSize, DisableIdentity: true,
		ContextTimeoutEnabled: true, DialTimeout: c.o.Probe, DialerRetries: 1, ReadTimeout: c.o.Attempt, WriteTimeout: c.o.Attempt,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			select {
			case conn := <-dialed:
				return conn, nil
			default:
			}
			conn, err := c.dial(ctx, network, addr)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", errNotSent, err)
			}
			return conn, nil
		},
		OnConnect: func(ctx context.Context, conn *redis.Conn) error {
			if err := conn.Do(ctx, "REPLD.EPOCH", c.Epoch()).Err(); err != nil {
				return fmt.Errorf("%w: %w", errNotSent, err)
			}
			return nil
		},
	}
}

// dial connects to a node.
func (c *Client) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := c.o.Dial(ctx, network, addr)
	if err != nil || network == "unix" {
		return conn, err
	}
	return wrapTLS(ctx, conn, addr, c.o.TLS)
}

// wrapTLS performs a TLS handshake on a connection to addr, unless config is nil. It closes the
// connection on failure.
func wrapTLS(ctx context.Context, conn net.Conn, addr string, config *tls.Config) (net.Conn, error) {
	if config == nil {
		return conn, nil
	}
	config = config.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(addr) // the dial succeeded, so addr has a port
	}
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return secured, nil
}

// querySentinels queries all Sentinels concurrently and returns the addresses that they report for
// the active.
func (c *Client) querySentinels(ctx context.Context) []string {
	var (
		all   sync.WaitGroup
		mu    sync.Mutex
		addrs []string
	)
	ctx, cancel := context.WithTimeout(ctx, c.o.Probe)
	defer cancel()
	for _, s := range c.o.Sentinels {
		all.Go(func() {
			conn, err := c.o.Dial(ctx, "tcp", s) // dial here, as go-redis would log failures
			if err == nil {
				conn, err = wrapTLS(ctx, conn, s, c.o.SentinelTLS)
			}
			if err != nil {
				return
			}
			defer conn.Close()
			r := redis.NewSentinelClient(&redis.Options{
				Addr: s, Password: c.o.SentinelPassword, MaxRetries: -1, DisableIdentity: true, ContextTimeoutEnabled: true, DialTimeout: c.o.Probe, PoolSize: 1,
				DialerRetries: 1, Dialer: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
			})
			defer r.Close()
			a, err := r.GetMasterAddrByName(ctx, c.o.Name).Result()
			if err != nil || len(a) != 2 {
				return // unresponsive or partitioned; rely on the others
			}
			mu.Lock()
			defer mu.Unlock()
			addrs = append(addrs, net.JoinHostPort(a[0], a[1]))
		})
	}
	all.Wait()
	return addrs
}
