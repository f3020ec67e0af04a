package server

import (
	"context"

	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
)

// A session on an event loop sends a simple request without leaving the loop, and waits as it does
// for the Backend. If the whole answer then arrives at once, the loop relays it. In any other case
// [forwarder.run] continues on a dedicated goroutine, as if it had sent the request itself.

// maxLoopRequest limits the arguments of a request that an event loop sends, together with the
// session's unsent replies.
const maxLoopRequest = 32 << 10

// trySend sends the whole batch if that needs no waiting, and reports whether it did. If so, the
// session is signaled when the answer begins to arrive, or never will.
func (f *forwarder) trySend() (sent bool) {
	s := f.s
	f.request.begin()
	defer func() {
		if !sent {
			f.request.end()
		}
	}()
	if !s.end.Allows(ending.Wait) {
		return false // forwardCommands decides what becomes of the batch
	}
	l := f.links.TryAcquire()
	if l == nil {
		return false
	}
	s.mode, s.miss = modeView, nil
	s.clock.read()
	if end := len(s.batch.entries); !l.TrySend(f.header(l, end), func(b []byte) []byte { return f.appendCommands(b, end) }) {
		f.links.Release()
		return false
	}
	f.sent = true
	f.inFlight.Store(l)
	f.beginWait(l, len(s.batch.entries), forward.Wait{Left: s.presence.Left})
	if !s.end.Allows(ending.Wait) { // endWait may have found no request
		l.CheckClient()
	}
	l.NotifyAnswer(s.submission.signalFn)
	return true
}

// isSimpleRequest reports whether the batch is one small request of commands that neither wait on
// the active nor need more than their replies here.
func (f *forwarder) isSimpleRequest() bool {
	s := f.s
	if s.batch.next > 0 || s.batch.blocking || s.writeBlock != nil || s.tracker.subscriber != nil || s.tx.open ||
		s.srv.active.Active() {
		return false
	}
	size := s.out.Len() // earlier replies wait for the answer, and must not delay reading it
	for i := range s.batch.entries {
		e := &s.batch.entries[i]
		if size += e.size; !f.runsOnActive(e) || e.mayBlock || e.cmd.IsWait() || e.cmd.Has(commands.Unbatched) {
			return false
		}
	}
	return size <= maxLoopRequest && (len(s.batch.entries) == 1 || f.requestEnd() == len(s.batch.entries))
}

// tryRelay completes the batch of [forwarder.trySend] if all of its replies have arrived.
func (f *forwarder) tryRelay() {
	s, l := f.s, f.inFlight.Load()
	if end := len(s.batch.entries); l.HasFullAnswer(end) {
		f.inFlight.Store(nil)
		refusal, err := f.receive(l, end)
		f.endRequest(context.Background(), l, 0, end, refusal, err)
		f.request.end()
		s.finishBatch()
	}
}
