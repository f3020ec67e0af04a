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

// parked is the part of a session that belongs to a command which waits for a key to have something. It is a batch of its own. From the moment at which it begins to wait until the session's done is
// called, the sequencer has the session: whoever writes to the key executes the command again. A session in a loop costs no goroutine meanwhile.
//
// What ends the waiting (its time, CLIENT UNBLOCK, a client that has gone) takes the sequencer lock to do so: nothing is popped for somebody who waits no more.
type parked struct {
	waits   atomic.Bool // set while the sequencer may have the session
	waiter  backend.Waiter
	again   bool // the command has found nothing once more
	null    func()
	timer   *time.Timer
	since   time.Time
	remote  atomic.Bool                             // it waits on the active
	follows atomic.Pointer[context.CancelCauseFunc] // ends the waiting for the log; nil: there is none
}

// Reasons that end a Waiter's waiting.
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
		return true // it keeps its place, and its time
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

// try executes the command again. The sequencer calls it when a key may have something.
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

// blocked reports whether the session's command waits for a key, here or on the active.
func (s *Session) blocked() bool {
	return s.parked.waits.Load() || s.parked.remote.Load() || s.parked.follows.Load() != nil
}

// unblock ends the waiting of a command here, and reports whether there was one.
func (s *Session) unblock(why error) bool {
	if end := s.parked.follows.Swap(nil); end != nil {
		(*end)(why)
		return true
	}
	return s.parked.waits.Load() && s.srv.opts.Backend.EndWait(&s.parked.waiter, why)
}

// goesOn reports whether the command that was executed just now has found nothing, and waits.
func (p *parked) goesOn() bool { return p.waits.Load() && p.again }

// leave ends the waiting of a session whose client has gone. It does not wait for the sequencer.
func (s *Session) leave() {
	if s.parked.waits.Load() {
		go s.srv.opts.Backend.EndWait(&s.parked.waiter, backend.ErrLeft)
	}
	if s.parked.remote.Load() || s.parked.follows.Load() != nil {
		s.info.Close()
	}
}

// unpark ends the state of a command that waited, and answers what ended it. It returns false if the batch goes on as any other.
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
			e.args, s.next, s.evaluated = shorter, 0, false // the next Step has the next active execute it
			s.call.StatusOver()
			return true
		}
	case errors.Is(err, backend.ErrMoved) && s.relayed:
		st := s.srv.opts.Backend.Status()
		s.refused = backend.ReadOnly(st.Epoch, st.Active)
	case errors.Is(err, backend.ErrLeft), errors.Is(err, backend.ErrMoved):
		// Without a word: an error reply would end the workers of some queues for good, a closed connection none.
		s.closing = true
	default:
		return false
	}
	s.finish()
	return true
}

// shorten is commands.Command.Shorten for a blocking command, also inside REPLD.ONCE.
func (s *Session) shorten(e *entry, waited time.Duration) (args [][]byte, over bool) {
	if e.cmd.Name != "repld.once" {
		return e.cmd.Shorten(e.args, waited)
	}
	// It is never over: only the active can tell whether the id has a result already.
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

// pops reports whether the batch is a command that may wait. If its outcome is unknown its connection is closed without a word: see unpark.
func (s *Session) pops() bool {
	return len(s.batch) == 1 && s.batch[0].waits
}

// cmdClientUnblock is CLIENT UNBLOCK id [TIMEOUT | ERROR].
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
