package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"repld/internal/base/discovery"
)

// conn is one connection, for one command at a time. go-redis only logs in, encodes commands and
// decodes replies. Its own pool would log failures to standard error, would not end a read when a
// context is canceled, and does not tell whether a command was sent.
type conn struct {
	socket *socket
	redis  *redis.Client

	// Only a connection for commands has the following fields.
	usable context.Context // ends when the commands on its node should be given up
	served func()          // tells the search that a command has succeeded
}

// socket hides the file descriptor from go-redis, which would inspect it and log what it finds.
type socket struct {
	net.Conn
	raw     net.Conn // below TLS
	written bool     // Write was called for the current command
}

func (s *socket) Write(b []byte) (int, error) {
	s.written = true
	return s.Conn.Write(b)
}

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
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, context.Cause(ctx))
	}
	c.socket.written = false
	stop := context.AfterFunc(ctx, func() { _ = c.socket.Close() })
	value, err := c.redis.Do(context.WithoutCancel(ctx), args...).Result()
	interrupted := !stop()
	switch {
	case err == nil || isReply(err):
		return value, err
	case !c.socket.written:
		return nil, fmt.Errorf("%w: %w", errNotEncoded, err)
	case interrupted:
		return nil, fmt.Errorf("no reply: %w", context.Cause(ctx))
	}
	return nil, err
}

// Close closes the connection.
func (c *conn) Close() {
	_ = c.socket.Close() // go-redis has it only after the first command
	_ = c.redis.Close()
}
