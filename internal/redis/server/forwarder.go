package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"repld/internal/base/writelimit"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
	"repld/wal"
)

// forwarder executes the batches of a session while this node is a standby. It turns their commands
// into requests to the active, and the answers into replies. The state of the connection (protocol,
// name, MULTI queue) stays on this node. The active sees only whole commands, whole transactions
// and the keys of WATCH.
//
// A command is sent again only if it is known to have had no effect (R21): see
// [forwarder.recoverAnswer].
type forwarder struct {
	s     *Session
	mode  forwardMode
	links forward.Client
	retry forward.Waiter
	// Other goroutines may wait for the end of a request.
	request pendingRequest

	reported  bool    // REPLD.EPOCH told the client that its commands are forwarded
	written   wal.LSN // Written of the last answer
	unapplied wal.LSN // see awaitOwnInvalidations
	covered   bool    // an agent's relay fetches the invalidations for the last request

	// Limits the request after a full answer, so that the rest of a long pipeline is not sent again
	// with each one; 0 after other answers.
	maxCommands int

	room reservedRoom // for the answer in progress

	sent bool // an active may have received the last request, or any for a blocking command
	// The link on which trySend has sent the batch, until its answer is read.
	inFlight atomic.Pointer[forward.Link]
	sentAt   time.Time // when trySend has sent a command that may block
	// The link whose answer the session waits for, on an event loop or not. Other goroutines may
	// load it.
	awaited atomic.Pointer[forward.Link]

	// Set while the batch is one command that may block on the active.
	wait    *wait
	waitCtx context.Context // ends with wait
	endWait func()
	tried   bool // an attempt to forward that command has failed
}

// run executes the batch, forwarding commands to the active as needed. It returns early if this
// node becomes the active. Only ctx makes it give up a request that is in flight: a session that is
// being closed still delivers what the active has taken for its client.
func (f *forwarder) run(ctx context.Context) {
	s := f.s
	defer f.retry.Done()
	s.mode, s.miss = modeView, nil
	s.clock.read()
	first := s.batch.peek()
	mayBlock := s.batch.mayBlockOnKey() || (first.cmd != nil && first.cmd.IsWait())
	if mayBlock && f.wait == nil && f.runsOnActive(first) {
		f.beginBlocking()
	}
	defer f.endBlocking()
	for f.inFlight.Load() != nil || s.mayRunNext() {
		end := len(s.batch.entries)
		if f.inFlight.Load() == nil { // otherwise the client's rights may have changed since
			end = f.planRequest()
		}
		if end == s.batch.next {
			f.runLocal(s.batch.advance())
			continue
		}
		if here := f.forwardCommands(ctx, end); here {
			s.batch.deferRest()
			f.links.CloseLink()
			return
		}
		if s.out.Len() > commands.ChunkBytes {
			s.batch.deferRest() // send these replies first
		}
	}
	s.finishBatch()
}

// runsOnActive reports whether e is executed by the active, given the session's state before it.
func (f *forwarder) runsOnActive(e *batchEntry) bool {
	s := f.s
	if e.cmd == nil || e.inDoubt || !s.accepts(e) {
		return false
	}
	if e.cmd.Name == "exec" {
		return s.tx.open && !s.tx.dirty && !s.tx.watching && !f.links.WatchLost()
	}
	return !s.tx.open && f.needsActive(e.cmd)
}

// runLocal executes a command that is not forwarded, because it only concerns the connection, is
// queued for EXEC, or ends a transaction.
func (f *forwarder) runLocal(e *batchEntry) {
	s := f.s
	if e.cmd != nil && e.cmd.Name == "exec" && s.tx.open && !s.tx.dirty && s.accepts(e) {
		f.abortExec(e)
		return
	}
	s.runCommand(e)
}

// abortExec answers an EXEC whose keys were watched on a lost link or a former active, as if one of
// them had changed.
func (f *forwarder) abortExec(e *batchEntry) {
	f.answer(e, f.s.out.NullArray)
	f.s.tx.discard()
}

func (f *forwarder) onlyReads(end int) bool {
	return f.s.batch.find(end, func(e *batchEntry) bool {
		return e.cmd.Has(commands.Write) || (e.endsOwnTransaction() && f.s.tx.writes)
	}) == end
}

// refuseRest refuses the unexecuted commands up to end, because no active was found in time, or
// because the connection is ending.
func (f *forwarder) refuseRest(end int, last *resp.Error) {
	if a := f.s.srv.agent; a != nil && (last == nil || last.Code == "READONLY") {
		last = a.unsentError(f.s.end.Reason())
	}
	if last == nil {
		st := f.s.call.groupStatus()
		last = backend.ReadOnlyError(st.Epoch, st.Active)
	}
	if f.s.srv.opts.Cluster != nil && last.Code == "READONLY" {
		f.failCommands(end, errNoActive, errNoActive)
		return
	}
	last = f.s.clientRefusal(last)
	if last.Code == "MASTERDOWN" || last.Code == "LOADING" || last.Code == "TRYAGAIN" {
		f.failCommands(end, last.Error(), last.Error())
		return
	}
	f.failCommands(end, last.Error(), backend.MasterDownError().Error())
}

// failCommands answers the commands up to end with one error for writes and one for reads.
func (f *forwarder) failCommands(end int, write, read string) {
	s := f.s
	for s.batch.next < end {
		e := s.batch.advance()
		text := read
		if e.cmd.Has(commands.Write|commands.NoRetry) || e.cmd.Name == "exec" {
			text = write
		}
		if text == forward.NoMemory && s.isWrite(e.cmd) { // the active has not parsed the request
			s.reportRefusedWrite(e.cmd, writelimit.Memory.Mark(errors.New(text)))
		}
		if f.answerHere(e) {
			continue
		}
		f.answer(e, func() { s.out.Error(text) })
		if e.endsOwnTransaction() {
			s.tx.discard()
		}
		if e.cmd.Has(commands.Sequence) && (text == unknownRead || text == forward.NoMemory) {
			f.links.LoseWatch() // a pipelined EXEC must not run without its WATCH
		}
	}
}

// answerHere answers a command of a request that needs no reply from the active, and reports
// whether e is one.
func (f *forwarder) answerHere(e *batchEntry) bool {
	switch {
	case e.runsHere():
		f.s.runCommand(e)
	case !e.isQueued():
		return false
	case e.cmd.Name == "multi":
		f.answer(e, f.s.out.OK)
	default:
		f.answer(e, func() { f.s.out.Simple("QUEUED") })
	}
	return true
}

// answer writes the reply to e by calling write, and updates the statistics as
// [Session.runCommand] does.
func (f *forwarder) answer(e *batchEntry, write func()) {
	s := f.s
	from := s.out.BeginReply()
	e.quiet = s.replyOff || s.skipOne
	s.skipOne = false
	s.info.SetLastCommand(e.cmd)
	write()
	failed := s.countError(from)
	if e.quiet {
		s.out.Truncate(from)
	}
	e.from, e.to = from, s.out.Len()
	e.db = s.call.DB
	if f.wait != nil {
		s.clock.excludeWait()
	}
	executed := e.cmd != nil && (!e.isQueued() || e.cmd.Name == "multi")
	s.recordCommandStats(e, executed, failed)
}
