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
type parked struct {
	waits   atomic.Bool // set while the sequencer may own the session
	waiter  backend.Waiter
	again   bool // the latest attempt found no data
	null    func()
	timer   *time.Timer
	since   time.Time
	remote  atomic.Bool                             // the command was forwarded and blocks on the active
	follows atomic.Pointer[context.CancelCauseFunc] // nil unless a change feed read is blocked
}

// Reasons why a Waiter is unblocked.
var (
	errTimeOver  = errors.New("blocking command timed out")
	errUnblocked = errors.New("unblocked by another client")
)

const unblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK"

// Wait implements commands.Host. It is called under the sequencer lock.
func (s *Session) Wait(w commands.Waiting) bool {
	if s.mode != modeSubmit {
		return false
	}
	p := &s.parked
	p.again = true
	if p.waits.Load() {
		return true // the command keeps its queue position and its timer
	}
	p.null, p.since = w.Null, s.now
	p.waiter = backend.Waiter{Try: s.tryFn, Done: s.doneFn, Kind: w.Kind}
	s.seq.Wait(s.call.DB, w.Keys, &p.waiter)
	p.waits.Store(true)
	if w.Timeout > 0 {
		p.timer = time.AfterFunc(w.Timeout, func() { s.srv.opts.Backend.EndWait(&p.waiter, errTimeOver) })
	}
	return true
}

// retryBlocked executes the blocked command again. The sequencer calls it when one of its keys may
// have data.
func (s *Session) try(seq backend.Sequence) (served bool) {
	s.seq, s.epoch, s.call.Again, s.call.Woken = seq, seq.Epoch(), true, s.parked.waiter.Woken
	defer func() {
		s.seq, s.call.Again = nil, false
		if v := recover(); v != nil {
			s.panicked, served = v, true
		}
	}()
	s.begin()
	s.parked.again = false
	s.out.Truncate(s.base)
	s.run(&s.batch[0])
	return !s.parked.again || s.panicked != nil
}

// blocked reports whether the session's command is blocked, on this node or on the active.
func (s *Session) blocked() bool {
	return s.parked.waits.Load() || s.parked.remote.Load() || s.parked.follows.Load() != nil
}

// unblock unblocks a command that is blocked on this node, and reports whether there was one.
func (s *Session) unblock(why error) bool {
	if end := s.parked.follows.Swap(nil); end != nil {
		(*end)(why)
		return true
	}
	return s.parked.waits.Load() && s.srv.opts.Backend.EndWait(&s.parked.waiter, why)
}

// stillBlocked reports whether the command that has just run found no data and is blocked.
func (p *parked) goesOn() bool { return p.waits.Load() && p.again }

// cancelBlocked cancels the blocked command of a client that has disconnected. It does not wait for
// the sequencer.
func (s *Session) leave() {
	if s.parked.waits.Load() {
		go s.srv.opts.Backend.EndWait(&s.parked.waiter, backend.ErrLeft)
	}
	if s.parked.remote.Load() || s.parked.follows.Load() != nil {
		s.info.Close()
	}
}

// finishBlocked clears the blocked state and handles err, the reason why the command was unblocked.
// It returns false if the caller should complete the batch normally.
func (s *Session) unpark(err error) (over bool) {
	p := &s.parked
	if !p.waits.Load() {
		return false
	}
	p.waits.Store(false)
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
	e := &s.batch[0]
	switch {
	case errors.Is(err, errTimeOver):
		s.answerParked(e, p.null)
	case errors.Is(err, errUnblocked):
		s.answerParked(e, func() { s.out.Error(unblocked) })
	case errors.Is(err, backend.ErrMoved) && s.forwards():
		if shorter, over := s.shorten(e, time.Since(p.since)); over {
			s.answerParked(e, p.null)
		} else {
			e.args, s.next, s.evaluated = shorter, 0, false // the next Step forwards it to the new active
			s.call.StatusOver()
			return true
		}
	case errors.Is(err, backend.ErrMoved) && s.relayed:
		st := s.srv.opts.Backend.Status()
		s.refused = backend.ReadOnly(st.Epoch, st.Active)
	case errors.Is(err, backend.ErrLeft), errors.Is(err, backend.ErrMoved):
		// Close without a reply. The workers of some job queues exit on an error reply, but none
		// exit on a closed connection.
		s.closing = true
	default:
		return false
	}
	s.finish()
	return true
}

// reduceTimeout subtracts waited from the timeout of a blocking command, also inside REPLD.ONCE.
// over reports whether the timeout has expired.
func (s *Session) shorten(e *entry, waited time.Duration) (args [][]byte, over bool) {
	if e.cmd.Name != "repld.once" {
		return e.cmd.Shorten(e.args, waited)
	}
	// Never report a timeout, because only the active knows whether the ID already has a result.
	inner, _ := s.srv.home.Table.Lookup(e.args[3:])
	args, _ = inner.Shorten(e.args[3:], waited)
	return slices.Concat(e.args[:3], args), false
}

func (s *Session) answerParked(e *entry, write func()) {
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
func (s *Session) pops() bool {
	return len(s.batch) == 1 && s.batch[0].waits
}

// cmdClientUnblock implements CLIENT UNBLOCK id [TIMEOUT | ERROR].
func cmdClientUnblock(c *call) error {
	why := errTimeOver
	if len(c.Args) == 4 {
		switch {
		case c.Is(3, "timeout"):
		case c.Is(3, "error"):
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
