package server

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// blockedState is the session state of a command that is blocked until a key has data. Such a
// command is alone in its batch. From the moment it blocks until the session's done is called, the
// sequencer owns the session, and the goroutine that writes to the key retries the command. A
// session on an event loop needs no goroutine meanwhile.
//
// A timeout, CLIENT UNBLOCK or a disconnect takes the sequencer lock to unblock the command, so
// nothing is popped for a client that no longer waits.
type blockedState struct {
	waiting           atomic.Bool // set while the sequencer may own the session
	waiter            backend.Waiter
	foundNothing      bool // the latest attempt found no data
	writeTimeoutReply func()
	timer             *time.Timer
	since             time.Time
	// The command was forwarded and blocks on the active.
	remote atomic.Bool
	// The batch waits for the end of CLIENT PAUSE.
	paused atomic.Bool
	// Nil unless a change feed read is blocked.
	cancelFeedRead atomic.Pointer[context.CancelCauseFunc]
}

// Reasons why a Waiter is unblocked.
var (
	errBlockTimeout = errors.New("blocking command timed out")
	errRetryDue     = errors.New("blocking command must run again")
	errUnblocked    = errors.New("unblocked by another client")
)

const unblockedReply = "UNBLOCKED client unblocked via CLIENT UNBLOCK"

// Wait implements commands.Host. It is called under the sequencer lock.
func (s *Session) Wait(w commands.BlockRequest) bool {
	if s.mode != modeSubmit || s.call.Txn.ForbidRestart() != nil {
		return false
	}
	p := &s.blockState
	p.foundNothing = true
	if p.waiting.Load() {
		return true // the command keeps its queue position and its timer
	}
	p.writeTimeoutReply, p.since = w.OnTimeout, s.now
	p.waiter = backend.Waiter{Try: s.tryFn, Done: s.doneFn, Kind: w.Kind}
	s.seq.Wait(s.call.DB, w.Keys, &p.waiter)
	p.waiting.Store(true)
	after, why := w.Timeout, errBlockTimeout
	if w.RetryAfter > 0 && (after == 0 || w.RetryAfter < after) {
		after, why = w.RetryAfter, errRetryDue
	}
	if after > 0 {
		p.timer = time.AfterFunc(after, func() { s.srv.opts.Backend.EndWait(&p.waiter, why) })
	}
	return true
}

// retryBlocked executes the blocked command again. The sequencer calls it when one of its keys may
// have data.
func (s *Session) retryBlocked(seq backend.Sequence) (served bool) {
	if s.seq != nil {
		return false // the change is the command's own: XREADGROUP wrote its consumer and blocked
	}
	s.seq, s.epoch, s.call.Blocked, s.call.ReadyKey = seq, seq.Epoch(), true, s.blockState.waiter.Woken
	defer func() {
		s.seq, s.call.Blocked = nil, false
		if v := recover(); v != nil {
			s.panicked, served = v, true
		}
	}()
	s.beginBatch()
	s.blockState.foundNothing = false
	s.out.Truncate(s.base)
	s.runCommand(&s.batch[0])
	return !s.blockState.foundNothing || s.panicked != nil
}

// blocked reports whether the session's command is blocked, on this node or on the active.
func (s *Session) blocked() bool {
	p := &s.blockState
	return p.waiting.Load() || p.remote.Load() || p.paused.Load() || p.cancelFeedRead.Load() != nil
}

// unblock unblocks a command that is blocked on this node, and reports whether there was one.
func (s *Session) unblock(why error) bool {
	if end := s.blockState.cancelFeedRead.Swap(nil); end != nil {
		(*end)(why)
		return true
	}
	return s.blockState.waiting.Load() && s.srv.opts.Backend.EndWait(&s.blockState.waiter, why)
}

// stillBlocked reports whether the command that has just run found no data and is blocked.
func (p *blockedState) stillBlocked() bool { return p.waiting.Load() && p.foundNothing }

// cancelBlocked cancels the blocked command of a client that has disconnected. It does not wait for
// the sequencer.
func (s *Session) cancelBlocked() {
	if s.blockState.waiting.Load() {
		go s.srv.opts.Backend.EndWait(&s.blockState.waiter, backend.ErrWaitCanceled)
	}
	if s.blockState.remote.Load() || s.blockState.cancelFeedRead.Load() != nil {
		s.info.Close()
	}
}

// finishBlocked clears the blocked state and handles err, the reason why the command was unblocked.
// It returns false if the caller should complete the batch normally.
func (s *Session) finishBlocked(err error) (over bool) {
	p := &s.blockState
	if !p.waiting.Load() {
		return false
	}
	p.waiting.Store(false)
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
	e := &s.batch[0]
	switch {
	case errors.Is(err, errBlockTimeout):
		s.answerBlocked(e, p.writeTimeoutReply)
	case errors.Is(err, errUnblocked):
		s.answerBlocked(e, func() { s.out.Error(unblockedReply) })
	case errors.Is(err, errRetryDue), errors.Is(err, backend.ErrNoLongerActive) && s.mayForward():
		if shorter, over := s.reduceTimeout(e, time.Since(p.since)); over {
			s.answerBlocked(e, p.writeTimeoutReply)
		} else {
			// The next Step runs it again, or forwards it to the new active.
			e.args, s.next, s.evaluated = shorter, 0, false
			s.call.InvalidateStatus()
			return true
		}
	case errors.Is(err, backend.ErrNoLongerActive) && s.relayed:
		st := s.srv.opts.Backend.Status()
		s.refused = backend.ReadOnlyError(st.Epoch, st.Active)
	case errors.Is(err, backend.ErrWaitCanceled), errors.Is(err, backend.ErrNoLongerActive):
		// Close without a reply. The workers of some job queues exit on an error reply, but none
		// exit on a closed connection.
		s.closing = true
	default:
		return false
	}
	s.finishBatch()
	return true
}

// reduceTimeout subtracts waited from the timeout of a blocking command, also inside REPLD.ONCE.
// over reports whether the timeout has expired.
func (s *Session) reduceTimeout(e *batchEntry, waited time.Duration) (args [][]byte, over bool) {
	if e.cmd.Name != "repld.once" {
		return e.cmd.ReduceTimeout(e.args, waited)
	}
	// Never report a timeout, because only the active knows whether the ID already has a result.
	inner, _ := s.srv.shared.Table.Lookup(e.args[3:])
	args, _ = inner.ReduceTimeout(e.args[3:], waited)
	return slices.Concat(e.args[:3], args), false
}

func (s *Session) answerBlocked(e *batchEntry, write func()) {
	s.out.Truncate(s.base)
	e.from = s.out.Len()
	write()
	e.cmd.Stats.Calls.Add(1)
	if s.countError(e.from) {
		e.cmd.Stats.Failed.Add(1)
	}
	if e.quiet {
		s.out.Truncate(e.from)
	}
	e.to = s.out.Len()
}

// mayBlockOnKey reports whether the batch is a single command that may block on a key. If its
// outcome is unknown, the connection is closed without a reply; see finishBlocked.
func (s *Session) mayBlockOnKey() bool {
	return len(s.batch) == 1 && s.batch[0].mayBlock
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
	list := c.s.srv.sessions()
	at := slices.IndexFunc(list, func(s *Session) bool { return s.info.ID == id })
	if at >= 0 && list[at].unblock(why) {
		c.W.Int(1)
	} else {
		c.W.Int(0)
	}
	return nil
}
