package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"repld/internal/base/discovery"
)

const (
	// redialPause follows a failed dial or a refused command, so that many calls that retry do not
	// flood a node with connections.
	redialPause = 100 * time.Millisecond
	// reloginPause follows a rejected login.
	reloginPause = time.Second
	// maxIdle is the age at which an unused connection is replaced. A firewall may have dropped it.
	maxIdle = 30 * time.Minute
)

// pool holds the connections to one target. When that is no longer current, the commands in flight
// keep their connections until the search gives them up.
type pool struct {
	search *discovery.Search
	target *discovery.Target
	// connect returns a connection that has logged in.
	connect func(*discovery.Target) (*conn, error)
	// slots has an element for each connection that is in use or being opened.
	slots chan struct{}

	mu struct {
		sync.Mutex
		idle     []idleConn
		dialErr  error // the result of every dial until redialAt
		redialAt time.Time
	}
}

type idleConn struct {
	*conn
	since time.Time
}

func newPool(s *discovery.Search, t *discovery.Target, size int, connect func(*discovery.Target) (*conn, error)) *pool {
	p := &pool{search: s, target: t, connect: connect, slots: make(chan struct{}, size)}
	context.AfterFunc(t.Current, p.closeIdle)
	return p
}

// do sends commands once, and returns the worst of their outcomes. A failure ends no other call.
func (p *pool) do(l limit, calls []*call) attemptOutcome {
	c, err := p.acquire(l)
	if err == nil {
		err = p.checkUsable(c, l)
	}
	if err != nil {
		failAll(calls, fmt.Errorf("%w: %s: %w", errNotSent, p.target.Addr, err))
		return refused
	}
	_ = c.socket.raw.SetDeadline(l.deadline) // fails only if closed, and then so do the commands
	c.watcher.Begin()
	err = c.exchange(l.ctx, calls)
	c.watcher.End()
	if err != nil && classifyAttempt(err) == unknown {
		if why := cmp.Or(context.Cause(c.usable), l.err()); why != nil {
			failAll(calls, fmt.Errorf("no reply: %w", why))
		}
		// If the machine is silent, each idle connection would cost another call its outcome.
		p.closeIdle()
	}
	worst := answered
	for _, one := range calls {
		if one.Err == nil || errors.Is(one.Err, ErrNil) {
			c.served()
		}
		worst = max(worst, classifyAttempt(one.Err))
	}
	switch {
	case err != nil, worst == unknown, l.ctx.Err() != nil:
		p.discard(c)
	case worst == refused:
		// The node closes this connection at a later write, whose outcome would then be unknown.
		c.Close()
		time.AfterFunc(redialPause, p.freeSlot)
	default:
		p.release(c)
	}
	return worst
}

// checkUsable gives up c if a write on it would have an unknown outcome, or go to a former active.
// A higher epoch may have been seen during the wait for it.
func (p *pool) checkUsable(c *conn, l limit) error {
	if p.target.Current.Err() != nil || c.usable.Err() != nil {
		p.discard(c)
		return errRetired
	}
	err := l.err()
	if err != nil {
		p.release(c)
	}
	return err
}

var errRetired = errors.New("the node no longer leads to the active")

// acquire takes a slot, and returns a connection for it.
func (p *pool) acquire(l limit) (*conn, error) {
	hasSlot := false
	select {
	case p.slots <- struct{}{}:
		if c := p.takeIdle(); c != nil {
			return c, nil
		}
		hasSlot = true
	default:
	}
	ctx, cancel := l.context()
	defer cancel()
	watcher := p.search.NewWatcher(p.target)
	watcher.Begin()
	defer watcher.End()
	if hasSlot {
		return p.awaitDial(ctx)
	}
	select {
	case p.slots <- struct{}{}:
	case <-p.target.Current.Done():
		return nil, errRetired
	case <-ctx.Done():
		return nil, fmt.Errorf("no free connection: %w", context.Cause(ctx))
	}
	if c := p.takeIdle(); c != nil {
		return c, nil
	}
	return p.awaitDial(ctx)
}

// awaitDial opens a connection for a slot that the caller has taken.
func (p *pool) awaitDial(ctx context.Context) (*conn, error) {
	type result struct {
		c   *conn
		err error
	}
	// The dial outlives the call, or calls with short deadlines would never get a connection.
	dialed := make(chan result)
	go func() {
		c, err := p.dial()
		if err != nil {
			p.freeSlot()
		}
		select {
		case dialed <- result{c, err}:
		case <-ctx.Done():
			if err == nil {
				p.release(c)
			}
		}
	}()
	select {
	case r := <-dialed:
		return r.c, r.err
	case <-ctx.Done():
		return nil, fmt.Errorf("still connecting: %w", context.Cause(ctx))
	}
}

// takeIdle returns an idle connection, or nil. It skips those that the node has closed or that were
// given up, because the outcome of a write on one would be unknown.
func (p *pool) takeIdle() *conn {
	for {
		p.mu.Lock()
		last := len(p.mu.idle) - 1
		if last < 0 {
			p.mu.Unlock()
			return nil
		}
		c := p.mu.idle[last]
		p.mu.idle = p.mu.idle[:last]
		p.mu.Unlock()
		if time.Since(c.since) < maxIdle && c.usable.Err() == nil && !readable(c.socket.raw) {
			return c.conn
		}
		c.Close()
	}
}

func (p *pool) dial() (*conn, error) {
	p.mu.Lock()
	err, redialAt := p.mu.dialErr, p.mu.redialAt
	p.mu.Unlock()
	if time.Now().Before(redialAt) {
		return nil, err
	}
	c, err := p.connect(p.target)
	if err == nil {
		return c, nil
	}
	if p.target.Current.Err() != nil {
		return nil, errRetired
	}
	pause := redialPause
	if isRejection(err) {
		pause = reloginPause
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.dialErr = err
	p.mu.redialAt = time.Now().Add(pause)
	return nil, err
}

// release keeps a connection for the next call.
func (p *pool) release(c *conn) {
	p.mu.Lock()
	p.mu.idle = append(p.mu.idle, idleConn{c, time.Now()})
	p.mu.Unlock()
	p.freeSlot()
	if p.target.Current.Err() != nil {
		p.closeIdle()
	}
}

func (p *pool) discard(c *conn) {
	c.Close()
	p.freeSlot()
}

func (p *pool) freeSlot() { <-p.slots }

func (p *pool) closeIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.mu.idle {
		c.Close()
	}
	p.mu.idle = nil
}
