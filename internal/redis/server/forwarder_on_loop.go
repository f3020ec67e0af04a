package server

import (
	"context"
	"time"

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

// chooseAction returns how the session goes on with a batch that must be forwarded.
func (f *forwarder) chooseAction() action {
	switch {
	case !f.s.inLoop || f.s.batch.next > 0:
	case f.queuesTransaction():
		return actQueueOnLoop
	case f.isSimpleRequest():
		return actSendFromLoop
	}
	return actForward
}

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
	if s.end.Reason() != 0 || (s.batch.mayBlockOnKey() && s.presence.Left()) {
		return false // forwardCommands decides what becomes of the batch
	}
	l := f.links.TryAcquire(f.linkUse())
	if l == nil {
		return false
	}
	s.mode, s.miss = modeView, nil
	s.clock.read()
	if end := len(s.batch.entries); !l.TrySend(f.header(l, end), func(b []byte) []byte { return f.appendCommands(b, end) }) {
		f.links.Release()
		return false
	}
	f.inFlight.Store(l)
	if s.batch.mayBlockOnKey() {
		f.blockOnLoop(l)
	} else {
		f.beginWait(l, len(s.batch.entries), forward.Wait{Left: s.presence.Left})
	}
	f.sent = true
	if !s.end.Allows(ending.Wait) { // endWait may have found no request
		l.CheckClient()
	}
	l.NotifyAnswer(s.submission.signalFn)
	return true
}

// blockOnLoop begins the wait of a blocking pop that was sent on l.
func (f *forwarder) blockOnLoop(l *forward.Link) {
	f.sentAt = time.Now()
	f.beginBlocking()
	stop := f.beginBlockedWait(l, 1)
	end := f.endWait
	f.endWait = func() {
		stop()
		end()
	}
}

// queuesTransaction reports whether the batch only opens a transaction and adds commands to it,
// except that it may end with its EXEC.
func (f *forwarder) queuesTransaction() bool {
	s := f.s
	for i := range s.batch.entries {
		switch cmd := s.batch.entries[i].cmd; {
		case cmd == nil || cmd.Has(commands.Unbatched):
			return false
		case i == 0 && !s.tx.open:
			if cmd.Name != "multi" {
				return false
			}
		case cmd.Has(commands.Control):
			return cmd.Name == "exec" && i > 0 && i == len(s.batch.entries)-1
		}
	}
	return true
}

// queueOnLoop executes such a batch. It leaves EXEC to the next one, as if that had arrived later,
// and likewise whatever follows a MULTI that was refused.
func (f *forwarder) queueOnLoop() {
	s := f.s
	s.mode, s.miss = modeView, nil
	s.clock.read()
	for s.mayRunNext() && s.batch.peek().cmd.Name != "exec" {
		s.runCommand(s.batch.advance())
		if !s.tx.open {
			break
		}
	}
	s.batch.deferRest()
	s.finishBatch()
}

// isSimpleRequest reports whether the batch is one small request of commands that need nothing but
// their replies here.
func (f *forwarder) isSimpleRequest() bool {
	s := f.s
	switch {
	case s.batch.blocking, s.writeBlock != nil, s.tracker.subscriber != nil, s.srv.active.Active():
		return false
	case s.batch.mayTakeFromKey(): // no earlier reply may wait with it
		return s.out.Len() == 0 && s.batch.peek().size <= maxLoopRequest && f.planRequest() == 1
	}
	// Earlier replies wait for the answer, and must not delay reading it.
	size := s.out.Len() + s.tx.bytes
	for i := range s.batch.entries {
		e := &s.batch.entries[i]
		if size += e.size; e.cmd == nil || e.mayBlock || e.cmd.IsWait() || e.cmd.Has(commands.Unbatched) {
			return false
		}
	}
	return size <= maxLoopRequest && s.tx.local == 0 && f.planRequest() == len(s.batch.entries)
}

// tryRelay completes the batch of [forwarder.trySend] if all of its replies have arrived.
func (f *forwarder) tryRelay() {
	s, l := f.s, f.inFlight.Load()
	if end := len(s.batch.entries); l.HasFullAnswer(f.requestCommandCount(end)) {
		f.inFlight.Store(nil)
		refusal, err := f.receive(l, end)
		f.endRequest(context.Background(), l, end, refusal, err)
		f.request.end()
		s.finishBatch()
		f.endBlocking()
	}
}
