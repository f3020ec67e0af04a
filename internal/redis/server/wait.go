package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/conn"
)

// wait is one period in which a command is blocked. It ends early when the client leaves (R25), or
// when another goroutine interrupts it.
type wait struct {
	presence *conn.Presence
	onEnd    func(why error)       // makes the command stop waiting; must not block
	why      atomic.Pointer[error] // set when the wait is interrupted

	// mu is held while a command that is blocked on keys is tried, so that it is either served or
	// interrupted. The sequencer lock comes first.
	mu struct {
		sync.Mutex
		over bool // it is too late to interrupt
	}
	kind waitKind
}

// waitKind is what a command waits for.
type waitKind uint8

const (
	waitForData   waitKind = iota // keys, here or on the active, or the acknowledgements of WAIT
	waitForFeed                   // the change feed
	waitForResume                 // the end of CLIENT PAUSE
)

// Reasons why a wait ends early, besides [backend.ErrWaitCanceled] for a client that has left.
var (
	errBlockTimeout = errors.New("blocking command timed out")
	errRetryDue     = errors.New("blocking command must run again")
	errUnblocked    = errors.New("unblocked by another client")
)

const unblockedReply = "UNBLOCKED client unblocked via CLIENT UNBLOCK"

// newWait returns a wait, and a context that ends with it. The caller must call cancel.
func (b *blocker) newWait(kind waitKind) (w *wait, ctx context.Context, cancel func()) {
	ctx, end := context.WithCancelCause(b.s.end.Context())
	return &wait{kind: kind, presence: b.s.presence, onEnd: end}, ctx, func() { end(nil) }
}

// beginWait is [blocker.newWait] followed by [blocker.markBlocked]. The caller must call end.
func (b *blocker) beginWait(kind waitKind) (w *wait, ctx context.Context, end func()) {
	w, ctx, cancel := b.newWait(kind)
	b.markBlocked(w)
	return w, ctx, func() {
		b.markUnblocked()
		b.s.clock.excludeWait()
		cancel()
	}
}

// markBlocked shows w to other goroutines, and watches the client meanwhile.
func (b *blocker) markBlocked(w *wait) {
	if w.kind != waitForResume { // the client has not asked for a pause
		b.s.timer.beginWait()
	}
	b.s.presence.Watch()
	b.wait.Store(w)
	if b.s.presence.Left() { // endWait may have found no wait
		w.interrupt(backend.ErrWaitCanceled)
	}
}

func (b *blocker) markUnblocked() {
	b.wait.Store(nil)
	b.s.timer.endWait(time.Now())
}

// endWait ends the wait in progress, if any, because the connection ends. Any goroutine may call
// it.
func (s *Session) endWait() {
	if l := s.fwd.awaited.Load(); l != nil {
		l.CheckClient()
	}
	if w := s.blocker.wait.Load(); w != nil {
		w.interrupt(backend.ErrWaitCanceled)
	}
}

// blocked reports whether the session's command is blocked, on this node or on the active. Any
// goroutine may call it.
func (b *blocker) blocked() bool {
	w := b.wait.Load()
	return w != nil && w.why.Load() == nil
}

// ended returns why the wait has ended early, or nil if it has not.
func (w *wait) ended() error {
	if why := w.why.Load(); why != nil {
		return *why
	}
	if w.presence.Left() {
		return backend.ErrWaitCanceled
	}
	return nil
}

// interrupt ends the wait early, unless it is over, and reports whether it did. Any goroutine may
// call it, also under the sequencer lock.
func (w *wait) interrupt(why error) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.over || w.why.Load() != nil {
		return false
	}
	w.why.Store(&why)
	w.onEnd(why)
	return true
}

// cmdClientUnblock implements CLIENT UNBLOCK id [TIMEOUT | ERROR].
func cmdClientUnblock(c *call) error {
	why := errBlockTimeout
	if len(c.Args) == 4 {
		switch {
		case c.ArgIs(3, "timeout"):
		case c.ArgIs(3, "error"):
			why = errUnblocked
		default:
			return c.Fail("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
		}
	}
	if len(c.Args) > 4 {
		return c.FailSubArity()
	}
	id, err := c.IntArg(2)
	if err != nil {
		return err
	}
	unblocked := int64(0)
	if other := c.s.srv.session(id); other != nil && !other.relayed {
		if w := other.blocker.wait.Load(); w != nil && w.kind != waitForResume && w.interrupt(why) {
			unblocked = 1
		}
	}
	c.W.Int(unblocked)
	return nil
}

// isClosed reports whether c, on which nothing is sent, is closed.
func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
