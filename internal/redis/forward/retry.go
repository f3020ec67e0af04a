package forward

import (
	"context"
	"sync"
	"time"
)

const (
	// retryInterval is the time between two attempts, unless roles change.
	retryInterval = 5 * time.Millisecond
	// maxTurn is the time after which an attempt that has not failed counts as a success. A command
	// that blocks on the active gives no other sign of that.
	maxTurn = 100 * time.Millisecond
)

// AwaitRetry waits until the next attempt is due. It returns false if ctx ends first. It is for
// work that a node does once. Client connections use a [Waiter].
func AwaitRetry(ctx context.Context, changed <-chan struct{}) bool {
	retry := time.NewTimer(retryInterval)
	defer retry.Stop()
	select {
	case <-changed:
	case <-retry.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Retries lets any number of clients wait at the cost of one, for something that only an attempt
// can show, such as a reachable active.
//
// Clients whose attempts have failed for the same cause form a queue. At each interval and each
// change of roles, the first of them gets a turn to try again. If it fails for that cause, it goes
// to the end of the queue. Otherwise all the others are woken.
type Retries struct {
	ctx   context.Context
	roles Forwarder

	mu struct {
		sync.Mutex
		queues map[any]chan turn // by cause; the receivers of a channel are its queue
	}
}

// turn takes the result of one attempt: whether the cause of the wait is gone.
type turn chan bool

// NewRetries returns Retries whose waits all end with ctx. roles may be nil.
func NewRetries(ctx context.Context, roles Forwarder) *Retries {
	r := &Retries{ctx: ctx, roles: roles}
	r.mu.queues = map[any]chan turn{}
	return r
}

// queue returns the queue for cause, which it starts if there is none.
func (r *Retries) queue(cause any) <-chan turn {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.mu.queues[cause]; q != nil {
		return q
	}
	q := make(chan turn)
	r.mu.queues[cause] = q
	go func() {
		r.giveTurns(q)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.mu.queues, cause)
		close(q)
	}()
	return q
}

// giveTurns returns when an attempt has succeeded or q is empty.
func (r *Retries) giveTurns(q chan<- turn) {
	for changed := r.rolesChanged(); AwaitRetry(r.ctx, changed); {
		changed = r.rolesChanged()
		t := make(turn, 1)
		select {
		case q <- t:
		default:
			return
		}
		select {
		case gone := <-t:
			if gone {
				return
			}
		case <-changed: // the attempt may be waiting for a former active
		case <-r.ctx.Done():
		case <-time.After(maxTurn):
			return
		}
	}
}

func (r *Retries) rolesChanged() <-chan struct{} {
	if r.roles == nil {
		return nil
	}
	return r.roles.Changed()
}

// Waiter is one client of [Retries]. One goroutine at a time uses it.
type Waiter struct {
	retries *Retries
	cause   any  // of the last wait
	turn    turn // nil unless others wait for the result of this client's attempt
}

// NewWaiter returns a Waiter that is in no queue.
func (r *Retries) NewWaiter() Waiter { return Waiter{retries: r} }

// Wait reports that an attempt has failed for cause, which must be comparable. It returns true when
// the caller should try again or interrupt is closed, and false once ctx has ended. After that
// attempt, the caller calls Wait again or [Waiter.Done].
func (w *Waiter) Wait(ctx context.Context, cause any, interrupt <-chan struct{}) bool {
	w.endTurn(cause != w.cause)
	w.cause = cause
	select {
	case w.turn = <-w.retries.queue(cause):
	case <-interrupt:
	case <-ctx.Done():
	}
	return ctx.Err() == nil && w.retries.ctx.Err() == nil
}

// Cause returns the cause of the last wait, or nil.
func (w *Waiter) Cause() any { return w.cause }

// Done reports that the cause of the last wait, if any, no longer holds up the caller.
func (w *Waiter) Done() { w.endTurn(true) }

func (w *Waiter) endTurn(gone bool) {
	if w.turn != nil {
		w.turn <- gone
		w.turn = nil
	}
}
