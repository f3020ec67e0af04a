package client

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"repld/internal/base/discovery"
)

// Client sends commands to the active node of one group. It is safe for concurrent use. Its calls
// share a pool of connections, so it refuses commands such as MULTI and SELECT; see
// [ErrSharedConnection].
type Client struct {
	o      Options
	search *discovery.Search

	mu struct {
		sync.Mutex
		pool *pool // of the last target
	}
}

// New returns a Client. It connects on first use.
func New(o Options) (*Client, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	c := &Client{o: o}
	c.search = c.newSearch()
	return c, nil
}

// Close closes all connections. Calls in progress return an error.
func (c *Client) Close() error {
	c.search.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.pool != nil {
		c.mu.pool.closeIdle()
	}
	return nil
}

// NewID returns a random, unique idempotency key for Do.
func NewID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// Epoch returns the highest epoch that this client has seen, or 0 before the first command. An
// epoch that only a standby has reported counts only while it does so.
func (c *Client) Epoch() int64 { return c.search.Epoch() }

// Do executes a write at most once and returns its result. id is an idempotency key of up to 256
// bytes that must be unique to this command.
//
// Do retries across crashes and failovers until ctx is done or Options.Timeout expires. If the
// write may have been executed by then, it returns ErrUnknown, and the caller can retry with the
// same id within Options.Retention.
func (c *Client) Do(ctx context.Context, id string, args ...any) (any, error) {
	if id == "" || len(args) == 0 {
		return nil, errors.New("client: Do needs an id and a command")
	}
	line := append([]any{"REPLD.ONCE", id, c.o.Retention.Milliseconds()}, args...)
	return c.callWithRetry(ctx, line, func(attemptOutcome) bool { return true })
}

// Write executes a command that must not be executed twice. It retries only if the command was
// certainly not executed.
func (c *Client) Write(ctx context.Context, args ...any) (any, error) {
	return c.callWithRetry(ctx, args, func(o attemptOutcome) bool { return o == refused })
}

// Read executes a command that is read-only, or otherwise safe to execute several times.
func (c *Client) Read(ctx context.Context, args ...any) (any, error) {
	return c.callWithRetry(ctx, args, func(attemptOutcome) bool { return true })
}

// callWithRetry retries a command until it gets a final reply, shouldRetry returns false, or the
// deadline expires.
func (c *Client) callWithRetry(ctx context.Context, args []any, shouldRetry func(attemptOutcome) bool) (any, error) {
	if err := checkShareable(args); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, c.o.Timeout, fmt.Errorf("client timeout %s", c.o.Timeout))
	defer cancel()
	pause := c.o.MinRetry
	sent := refused // combined outcome of all attempts so far
	for {
		value, retired, err := c.sendOnce(ctx, args)
		o := classifyAttempt(err)
		if o == unknown {
			sent = unknown
		}
		if o == answered && sent == unknown && rejectedBeforeIDLookup(err) {
			return nil, fmt.Errorf("%w: %w", ErrUnknown, callerError(err, o, nil))
		}
		if o == answered {
			return value, callerError(err, o, nil)
		}
		if errors.Is(err, ErrClosed) || errors.Is(err, errNoAccess) || !shouldRetry(o) {
			return nil, callerError(err, sent, nil)
		}
		select {
		case <-time.After(pause):
			pause = min(2*pause, c.o.MaxRetry)
		case <-retired:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil, callerError(err, sent, context.Cause(ctx))
		}
	}
}

// sendOnce sends the command to the active once. retired is closed when the next attempt would go
// to another node.
func (c *Client) sendOnce(ctx context.Context, args []any) (value any, retired <-chan struct{}, err error) {
	t, err := c.findTarget(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	p := c.poolOf(t)
	if p == nil {
		return nil, t.Current.Done(), fmt.Errorf("%w: %s: %w", errNotSent, t.Addr, errRetired)
	}
	ctx, cancel := context.WithTimeout(ctx, c.o.Attempt)
	defer cancel()
	defer c.search.Watch(t)()
	value, err = p.do(ctx, args)
	if classifyAttempt(err) != answered {
		c.search.Doubt(t)
	}
	return value, t.Current.Done(), err
}

// poolOf returns the pool of a target, or nil if the target is no longer current.
func (c *Client) poolOf(t *discovery.Target) *pool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.Current.Err() != nil {
		return nil
	}
	if c.mu.pool == nil || c.mu.pool.target != t {
		c.mu.pool = newPool(t, c.o.PoolSize, c.connect)
	}
	return c.mu.pool
}

// connect opens a connection for commands. It sends the highest epoch seen, so that a stale node
// refuses the connection.
func (c *Client) connect(t *discovery.Target) (*conn, error) {
	ctx, cancel := context.WithTimeout(t.Current, c.o.Attempt)
	defer cancel()
	conn, err := discovery.Opener[*conn]{
		Connect: c.o.Probe, Step: c.o.Probe, Discard: (*conn).Close,
		Attempt: func(ctx context.Context) (*conn, error) { return c.o.dialNode(ctx, t.Addr) },
	}.Open(ctx)
	if err != nil {
		return nil, err
	}
	answer, err := conn.askEpoch(ctx, c.Epoch())
	if err == nil && !answer.Active && !answer.Forwards {
		err = errRetired // it could answer reads from its own copy, so no call would ever fail
	}
	if err == nil {
		err = context.Cause(ctx) // its end closes the socket, even after the reply
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	conn.usable = c.search.Reached(t, answer.Node)
	conn.served = sync.OnceFunc(func() { c.search.Served(answer.Epoch) })
	return conn, nil
}
