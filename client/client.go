package client

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// Client sends commands to the active node of one group. It is safe for concurrent use. Its calls
// share a pool of connections, so it refuses commands such as MULTI and SELECT; see
// [ErrSharedConnection].
type Client struct {
	o Options

	finding chan struct{} // capacity 1: one search at a time
	// discoveryGrace is how long find waits for a higher epoch after it has found an active.
	// Healthy nodes reply within that time.
	discoveryGrace time.Duration

	mu struct {
		sync.Mutex
		closed bool
		epoch  int64  // the highest seen
		at     target // the last known active; a nil pool triggers discovery
	}
}

// target is a node that reported that it is the active or forwards to it.
type target struct {
	addr     string
	epoch    int64
	forwards bool
	*pool
}

// pool holds the connections to one node. A dropped pool is closed only after its commands in
// flight have finished, so that one refused command does not make others lose their replies.
type pool struct {
	client *redis.Client
	mu     struct {
		sync.Mutex
		users   int
		dropped bool
	}
}

// acquire registers a command in flight. It returns false if the pool has been dropped.
func (p *pool) acquire() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.dropped {
		return false
	}
	p.mu.users++
	return true
}

func (p *pool) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.users--
	p.closeIfDrainedLocked()
}

// drop rejects new commands, and closes the pool once those in flight have finished.
func (p *pool) drop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.dropped {
		p.mu.dropped = true
		p.closeIfDrainedLocked()
	}
}

func (p *pool) closeIfDrainedLocked() {
	if p.mu.dropped && p.mu.users == 0 {
		_ = p.client.Close() // no commands are in flight
	}
}

// New returns a Client. It connects on first use.
func New(o Options) (*Client, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	return &Client{o: o, finding: make(chan struct{}, 1), discoveryGrace: 20 * time.Millisecond}, nil
}

// Close closes all connections. Calls in progress return an error.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.closed = true
	if p := c.mu.at.pool; p != nil {
		_ = p.client.Close()
	}
	c.dropTargetLocked()
	return nil
}

// NewID returns a random, unique idempotency key for Do.
func NewID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// Epoch returns the highest epoch that this client has seen, or 0 before the first command.
func (c *Client) Epoch() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.epoch
}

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
		value, err := c.sendOnce(ctx, args)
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
		wait := time.NewTimer(pause)
		select {
		case <-wait.C:
			pause = min(2*pause, c.o.MaxRetry)
		case <-ctx.Done():
			wait.Stop()
			return nil, callerError(err, sent, context.Cause(ctx))
		}
	}
}

// sendOnce sends the command to the active once.
func (c *Client) sendOnce(ctx context.Context, args []any) (any, error) {
	at, err := c.activeTarget(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	if !at.acquire() {
		return nil, fmt.Errorf("%w: another command was refused by %s just now", errNotSent, at.addr)
	}
	defer at.release()
	ctx, cancel := context.WithTimeout(ctx, c.o.Attempt)
	defer cancel()
	value, err := at.client.Do(ctx, args...).Result()
	if classifyAttempt(err) != answered {
		c.invalidateTarget(at)
	}
	return value, err
}

// activeTarget returns the node to send commands to, discovering it if necessary.
func (c *Client) activeTarget(ctx context.Context) (target, error) {
	if at, err := c.cachedTarget(); err != nil || at.pool != nil {
		return at, err
	}
	select {
	case c.finding <- struct{}{}:
		defer func() { <-c.finding }()
	case <-ctx.Done():
		return target{}, context.Cause(ctx)
	}
	if at, err := c.cachedTarget(); err != nil || at.pool != nil {
		return at, err // another call has found it meanwhile
	}
	return c.discoverActive(ctx)
}

func (c *Client) cachedTarget() (target, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return target{}, ErrClosed
	}
	return c.mu.at, nil
}

// invalidateTarget makes the next call rediscover the active, unless at has already been replaced.
func (c *Client) invalidateTarget(at target) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.at.pool == at.pool {
		c.dropTargetLocked()
	}
}

func (c *Client) dropTargetLocked() {
	if old := c.mu.at.pool; old != nil {
		old.drop()
	}
	c.mu.at = target{}
}

// adoptTarget makes t the target for commands, unless a higher epoch has been seen in the meantime.
func (c *Client) adoptTarget(t target) (target, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.mu.closed:
		t.drop()
		return target{}, ErrClosed
	case t.epoch < c.mu.epoch:
		t.drop()
		return target{}, fmt.Errorf("%s is the active of stale epoch %d; this client has seen epoch %d", t.addr, t.epoch, c.mu.epoch)
	}
	c.dropTargetLocked()
	c.mu.epoch, c.mu.at = t.epoch, t
	return t, nil
}

func networkOf(addr string) string {
	if strings.Contains(addr, "/") {
		return "unix"
	}
	return "tcp"
}
