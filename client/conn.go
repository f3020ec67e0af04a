package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"repld/internal/base/discovery"
)

// conn is one connection, for one call at a time. go-redis only logs in, encodes commands and
// decodes replies. Its own pool would log failures to standard error, would not end a read when a
// context is canceled, and does not tell whether a command was sent.
type conn struct {
	socket *socket
	redis  *redis.Client

	// Only a connection for commands has the following fields.
	usable   context.Context // ends when the commands on its node should be given up
	keepOpen func() bool     // keeps that from closing the socket
	watcher  *discovery.Watcher
	served   func() // tells the search that a command has succeeded
}

// socket hides the file descriptor from go-redis, which would inspect it and log what it finds.
type socket struct {
	net.Conn
	raw     net.Conn // below TLS
	written bool     // Write was called for the current call
}

func (s *socket) Write(b []byte) (int, error) {
	s.written = true
	return s.Conn.Write(b)
}

// SetDeadline does nothing. go-redis would clear the deadline of the call before each command.
func (s *socket) SetDeadline(time.Time) error { return nil }

// Close omits the alert of TLS, whose write can block on a silent peer.
func (s *socket) Close() error { return s.raw.Close() }

// dialNode connects to a node. The first command logs in.
func (o *Options) dialNode(ctx context.Context, addr string) (*conn, error) {
	login := redis.Options{Network: "tcp", Addr: addr, Username: o.User, Password: o.Password, DB: o.Database}
	if o.Password == "" && o.CurrentPassword != nil {
		login.Password = o.CurrentPassword()
	}
	if strings.Contains(addr, "/") {
		login.Network = "unix"
		return o.dial(ctx, login, nil)
	}
	return o.dial(ctx, login, o.TLS)
}

// dialSentinel connects to a Sentinel. The first command logs in.
func (o *Options) dialSentinel(ctx context.Context, addr string) (*conn, error) {
	return o.dial(ctx, redis.Options{Network: "tcp", Addr: addr, Password: o.SentinelPassword}, o.SentinelTLS)
}

func (o *Options) dial(ctx context.Context, r redis.Options, config *tls.Config) (*conn, error) {
	raw, err := o.Dial(ctx, r.Network, r.Addr)
	if err != nil {
		return nil, err
	}
	discovery.Progress(ctx)
	secured, err := wrapTLS(ctx, raw, r.Addr, config)
	if err != nil {
		return nil, err
	}
	discovery.Progress(ctx)
	s := &socket{Conn: secured, raw: raw}
	r.Dialer = func(context.Context, string, string) (net.Conn, error) { return s, nil }
	r.Protocol = 3
	r.DisableIdentity = true
	r.MaintNotificationsConfig = &maintnotifications.Config{
		Mode: maintnotifications.ModeDisabled, EndpointType: maintnotifications.EndpointTypeNone,
	}
	r.PoolSize = 1
	// Negative values turn these off.
	r.MaxRetries, r.PipelinePoolSize, r.ConnMaxIdleTime = -1, -1, -1
	r.ReadTimeout, r.WriteTimeout = -2, -2
	return &conn{socket: s, redis: redis.NewClient(&r)}, nil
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
		_ = conn.Close() // a canceled handshake has closed it already
		return nil, err
	}
	return secured, nil
}

// do sends a command and reads its reply. If ctx ends first, it closes the socket.
func (c *conn) do(ctx context.Context, args ...any) (any, error) {
	one := call{args: args}
	_ = c.exchange(ctx, []*call{&one}) // the command has that error
	return one.Value, one.Err
}

// exchange sends commands together, and stores their replies. If ctx ends first, it closes the
// socket. Unless all replies have arrived, it returns an error, which each command has too.
func (c *conn) exchange(ctx context.Context, calls []*call) (err error) {
	c.socket.written = false
	stop := func() bool { return true }
	if ctx.Done() != nil {
		stop = context.AfterFunc(ctx, func() { _ = c.socket.Close() })
	}
	if ctx.Err() == nil {
		err = c.roundTrip(calls)
	}
	interrupted := !stop()
	switch {
	case ctx.Err() != nil && !c.socket.written:
		err = fmt.Errorf("%w: %w", errNotSent, context.Cause(ctx))
	case err == nil:
		return nil
	case !c.socket.written:
		err = fmt.Errorf("%w: %w", errNotEncoded, err)
	case interrupted:
		err = fmt.Errorf("no reply: %w", context.Cause(ctx))
	}
	failAll(calls, err)
	return err
}

// roundTrip returns an error that is no reply, if there is one.
func (c *conn) roundTrip(calls []*call) error {
	ctx := context.Background()
	if len(calls) == 1 {
		calls[0].Value, calls[0].Err = c.redis.Do(ctx, calls[0].args...).Result()
	} else {
		pipeline := c.redis.Pipeline()
		for _, one := range calls {
			pipeline.Do(ctx, one.args...)
		}
		replies, _ := pipeline.Exec(ctx) // each has its own error
		for i, reply := range replies {
			calls[i].Value, calls[i].Err = reply.(*redis.Cmd).Result()
		}
	}
	for _, one := range calls {
		if one.Err != nil && !isReply(one.Err) {
			return one.Err
		}
	}
	return nil
}

// Close closes the connection.
func (c *conn) Close() {
	if c.keepOpen != nil {
		c.keepOpen()
	}
	_ = c.socket.Close() // go-redis has it only after the first command
	_ = c.redis.Close()
}
