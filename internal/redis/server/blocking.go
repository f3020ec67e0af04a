package server

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/info"
)

// blocker holds a session's command while it waits: for keys, for standbys, for the change feed or
// for the end of a pause. Such a command is alone in its batch. Other goroutines may only end the
// wait, and it ends exactly once, so a command is either served or interrupted.
type blocker struct {
	s       *Session
	retryFn func(backend.Sequence, string) backend.Attempt // retry, bound once

	wait atomic.Pointer[wait] // nil if no command is blocked; read by other goroutines

	// Set if the command is blocked on keys of this node.
	onKeys            *keyWait
	foundNothing      bool // the latest attempt found no data
	writeTimeoutReply func()
	since             time.Time

	lastIDsCurrent *atomic.Bool // see confirmLastIDs; nil if the batch needs no confirmation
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

// confirmLastIDs is called before a batch is submitted. A blocking XREAD replaces "$" with the last
// ID that this node has, and takes that to the next active. If this node had been replaced already,
// the client would get older entries there (R14). The command does not wait for the answer, so that
// it misses no entry that is sent just behind it.
func (b *blocker) confirmLastIDs() {
	s := b.s
	if !s.batch.mayBlockOnKey() || !s.srv.opts.Backend.NeedsConfirmation() {
		return
	}
	if _, ids := lastIDArgs(&s.batch.entries[0]); len(ids) > 0 {
		b.lastIDsCurrent = new(atomic.Bool)
		s.srv.opts.Backend.Confirm(b.lastIDsCurrent.Store)
	}
}

// mayForward reports whether the blocked command can continue on the next active.
func (b *blocker) mayForward() bool {
	return b.s.fwd.enabled() && (b.lastIDsCurrent == nil || b.lastIDsCurrent.Load())
}

// blockOnKeys blocks the current command, if that is allowed. It is called under the sequencer
// lock.
func (b *blocker) blockOnKeys(r commands.BlockRequest) bool {
	s := b.s
	if s.mode != modeSubmit || s.submission.current.timedOut || s.memory.denied != nil || s.call.Txn.ForbidRestart() != nil {
		return false
	}
	if b.foundNothing = true; b.onKeys != nil {
		return true // the command keeps its queue position and its timer
	}
	k := &keyWait{waiter: backend.Waiter{Try: b.retryFn, Done: s.submission.result.done, Kind: r.Kind}}
	b.onKeys, b.writeTimeoutReply, b.since = k, r.OnTimeout, s.clock.now
	s.submission.seq.Wait(s.call.DB, r.Keys, &k.waiter)
	k.presence, k.onEnd = s.presence, func(why error) { go s.srv.opts.Backend.EndWait(&k.waiter, why) }
	b.recordWait(&k.waiter, r.Timeout)
	b.markBlocked(&k.wait)
	switch {
	case r.RetryAfter > 0 && (r.Timeout == 0 || r.RetryAfter < r.Timeout):
		k.timer = time.AfterFunc(r.RetryAfter, func() { s.srv.opts.Backend.EndWait(&k.waiter, errRetryDue) })
	case r.Timeout > 0:
		k.timer = time.AfterFunc(r.Timeout, func() { s.srv.opts.Backend.EndWait(&k.waiter, errBlockTimeout) })
	}
	return true
}

// retry executes the blocked command again. The sequencer calls it when one of its keys may
// have data.
func (b *blocker) retry(seq backend.Sequence, key string) (result backend.Attempt) {
	s := b.s
	if s.submission.seq != nil {
		return backend.NotTried // its own change: XREADGROUP wrote its consumer and blocked
	}
	k := b.onKeys
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ended() != nil {
		return backend.NotTried
	}
	s.submission.seq, s.submission.epoch, s.call.Blocked, s.call.ReadyKey = seq, seq.Epoch(), true, key
	defer func() {
		s.submission.seq, s.call.Blocked = nil, false
		if v := recover(); v != nil {
			s.submission.panicked, result = v, backend.Served
		}
		k.mu.over = result == backend.Served
	}()
	s.clock.read()
	began := s.clock.now
	b.foundNothing = false
	s.out.Truncate(s.submission.base)
	s.runCommand(&s.batch.entries[0])
	if b.foundNothing && s.submission.panicked == nil {
		return backend.FoundNothing
	}
	s.timer.endWait(began)
	s.timer.endExecution(s.clock.mark)
	return backend.Served
}

// stillBlocked reports whether the command that has just run found no data and is blocked.
func (b *blocker) stillBlocked() bool { return b.onKeys != nil && b.foundNothing }

// finish clears the blocked state and handles err, the result of the submission. It returns
// false if the caller should complete the batch normally.
func (b *blocker) finish(err error) (over bool) {
	s := b.s
	if b.onKeys != nil {
		err = b.endKeyWait(b.onKeys, err)
		s.info.SetWait(info.Wait{})
	} else if err != backend.ErrWaitCanceled {
		return false
	}
	if errors.Is(err, backend.ErrWaitUnconfirmed) && !s.srv.opts.Backend.Active() {
		err = backend.ErrNoLongerActive
	}
	e := &s.batch.entries[0]
	switch {
	case errors.Is(err, errBlockTimeout) && e.cmd.Name == "repld.once":
		// Another connection may have waited with the same id, and taken an element.
		e.timedOut, s.submission.evaluated = true, false
		s.batch.seek(0)
		s.call.InvalidateStatus()
		return true
	case errors.Is(err, errBlockTimeout):
		b.answer(e, b.writeTimeoutReply)
	case errors.Is(err, errUnblocked):
		b.answer(e, func() { s.out.Error(unblockedReply) })
	case errors.Is(err, errRetryDue), errors.Is(err, backend.ErrNoLongerActive) && b.mayForward():
		// The next Step runs it again, or forwards it to the new active. It does so even if the
		// time is over, because only an active that is confirmed can report a timeout (R14).
		e.args, _ = b.reduceTimeout(e, time.Since(b.since))
		s.submission.evaluated = false
		s.batch.seek(0)
		s.call.InvalidateStatus()
		return true
	case errors.Is(err, backend.ErrNoLongerActive) && s.relayed:
		st := s.srv.opts.Backend.Status()
		s.refused = backend.ReadOnlyError(st.Epoch, st.Active)
	case errors.Is(err, backend.ErrWaitCanceled) && s.relayed:
		s.refused = errLinkClosed
	case errors.Is(err, backend.ErrWaitUnconfirmed) && s.relayed:
		s.refused = backend.UnconfirmedError(s.srv.opts.Backend.Status().Epoch)
	case errors.Is(err, backend.ErrWaitCanceled), errors.Is(err, backend.ErrNoLongerActive),
		errors.Is(err, backend.ErrWaitUnconfirmed):
		// Close without a reply. The workers of some job queues exit on an error reply, but none
		// exit on a closed connection.
		s.end.Record(ending.Abandoned)
	default:
		return false
	}
	s.finishBatch()
	return true
}

// endKeyWait ends k after the Backend has reported err, and returns the reason that counts. A wait
// that had ended early keeps its reason, even if a timer or a role change removed its waiter.
func (b *blocker) endKeyWait(k *keyWait, err error) error {
	if k.timer != nil {
		k.timer.Stop()
	}
	k.mu.Lock()
	if !k.mu.over {
		err = cmp.Or(k.ended(), err)
	}
	k.mu.over = true
	k.mu.Unlock()
	b.onKeys = nil
	b.markUnblocked()
	return err
}

// reduceTimeout subtracts waited from the timeout of a blocking command, also inside REPLD.ONCE.
// over reports whether the timeout has expired.
func (b *blocker) reduceTimeout(e *batchEntry, waited time.Duration) (args [][]byte, over bool) {
	if e.cmd.Name != "repld.once" {
		return e.cmd.ReduceTimeout(e.args, waited)
	}
	// Never report a timeout, because only the active knows whether the ID already has a result.
	inner, _ := b.s.srv.shared.Table.Lookup(e.args[3:])
	args, _ = inner.ReduceTimeout(e.args[3:], waited)
	return slices.Concat(e.args[:3], args), false
}

func (b *blocker) answer(e *batchEntry, write func()) {
	s := b.s
	s.out.Truncate(s.submission.base)
	e.from = s.out.Len()
	write()
	e.cmd.Stats.AddCalls(1)
	if s.countError(e.from) {
		e.cmd.Stats.Failed.Add(1)
	}
	if e.quiet {
		s.out.Truncate(e.from)
	}
	e.to = s.out.Len()
}

// recordWait publishes what the current command is blocked on.
func (b *blocker) recordWait(w *backend.Waiter, timeout time.Duration) {
	s := b.s
	s.info.SetWait(info.Wait{Keys: w.Keys(), HasTimeout: timeout > 0, NeedsKey: s.call.Cmd.Name == "xreadgroup"})
	s.memory.settle() // it may have waited for the memory of an element that is gone
	s.recordUsage()
}
