package server

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/info"
)

// blockedState is the session state of a command that is blocked. Such a command is alone in its
// batch.
type blockedState struct {
	wait atomic.Pointer[wait] // nil if no command is blocked; read by other goroutines

	// Set if the command is blocked on keys of this node.
	onKeys            *keyWait
	foundNothing      bool // the latest attempt found no data
	writeTimeoutReply func()
	since             time.Time
}

// keyWait is the state of a command that is blocked until a key has data. From the moment it blocks
// until the session's done is called, the sequencer owns the session, and the goroutine that writes
// to the key retries the command. A session on an event loop needs no goroutine meanwhile.
//
// Each retry first checks whether the wait has ended, so nothing is popped for a client that no
// longer waits, even before its waiter has been removed.
type keyWait struct {
	wait
	waiter backend.Waiter
	timer  *time.Timer // nil without a timeout
}

// Wait implements commands.Host. It is called under the sequencer lock.
func (s *Session) Wait(r commands.BlockRequest) bool {
	if s.mode != modeSubmit || s.current.timedOut || s.call.Txn.ForbidRestart() != nil {
		return false
	}
	p := &s.blockState
	if p.foundNothing = true; p.onKeys != nil {
		return true // the command keeps its queue position and its timer
	}
	k := &keyWait{waiter: backend.Waiter{Try: s.tryFn, Done: s.doneFn, Kind: r.Kind}}
	p.onKeys, p.writeTimeoutReply, p.since = k, r.OnTimeout, s.now
	s.seq.Wait(s.call.DB, r.Keys, &k.waiter)
	k.presence, k.onEnd = s.presence, func(why error) { go s.srv.opts.Backend.EndWait(&k.waiter, why) }
	s.recordWait(&k.waiter, r.Timeout)
	s.markBlocked(&k.wait)
	switch {
	case r.RetryAfter > 0 && (r.Timeout == 0 || r.RetryAfter < r.Timeout):
		k.timer = time.AfterFunc(r.RetryAfter, func() { s.srv.opts.Backend.EndWait(&k.waiter, errRetryDue) })
	case r.Timeout > 0:
		k.timer = time.AfterFunc(r.Timeout, func() { s.srv.opts.Backend.EndWait(&k.waiter, errBlockTimeout) })
	}
	return true
}

// retryBlocked executes the blocked command again. The sequencer calls it when one of its keys may
// have data.
func (s *Session) retryBlocked(seq backend.Sequence, key string) (result backend.Attempt) {
	if s.seq != nil {
		return backend.NotTried // its own change: XREADGROUP wrote its consumer and blocked
	}
	k := s.blockState.onKeys
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ended() != nil {
		return backend.NotTried
	}
	s.seq, s.epoch, s.call.Blocked, s.call.ReadyKey = seq, seq.Epoch(), true, key
	defer func() {
		s.seq, s.call.Blocked = nil, false
		if v := recover(); v != nil {
			s.panicked, result = v, backend.Served
		}
		k.mu.over = result == backend.Served
	}()
	s.readClocks()
	s.blockState.foundNothing = false
	s.out.Truncate(s.base)
	s.runCommand(&s.batch[0])
	if s.blockState.foundNothing && s.panicked == nil {
		return backend.FoundNothing
	}
	return backend.Served
}

// stillBlocked reports whether the command that has just run found no data and is blocked.
func (p *blockedState) stillBlocked() bool { return p.onKeys != nil && p.foundNothing }

// finishBlocked clears the blocked state and handles err, the result of the submission. It returns
// false if the caller should complete the batch normally.
func (s *Session) finishBlocked(err error) (over bool) {
	p := &s.blockState
	if p.onKeys != nil {
		err = s.endKeyWait(p.onKeys, err)
		s.info.SetWait(info.Wait{})
	} else if err != backend.ErrWaitCanceled {
		return false
	}
	e := &s.batch[0]
	switch {
	case errors.Is(err, errBlockTimeout) && e.cmd.Name == "repld.once":
		// Another connection may have waited with the same id, and taken an element.
		e.timedOut, s.next, s.evaluated = true, 0, false
		s.call.InvalidateStatus()
		return true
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
	case errors.Is(err, backend.ErrWaitCanceled) && s.relayed:
		s.refused = errLinkClosed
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

// endKeyWait ends k after the Backend has reported err, and returns the reason that counts. A wait
// that had ended early keeps its reason, even if a timer or a role change removed its waiter.
func (s *Session) endKeyWait(k *keyWait, err error) error {
	if k.timer != nil {
		k.timer.Stop()
	}
	k.mu.Lock()
	if !k.mu.over {
		err = cmp.Or(k.ended(), err)
	}
	k.mu.over = true
	k.mu.Unlock()
	s.blockState.onKeys = nil
	s.markUnblocked()
	return err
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

// mayTakeFromKey reports whether the batch is a blocking command that removes what it returns, or
// assigns it to a consumer.
func (s *Session) mayTakeFromKey() bool {
	return s.mayBlockOnKey() && s.batch[0].cmd.Has(commands.Write)
}
