package server

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/internal/redis/info"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/resp"
	"repld/wal"
)

// batchMode is how the batch in progress is executed.
type batchMode uint8

const (
	modeView   batchMode = iota // reads from committed state; there are no writes
	modeSubmit                  // everything under the sequencer lock
	// Writes are answered with Session.refusal, reads from committed state.
	modeRefused
)

// Session is the protocol state of one connection, independent of its socket. It turns received
// bytes into replies.
//
// # Driving a session
//
// One goroutine at a time drives a session through the methods of [conn.Session]: an event loop, a
// dedicated goroutine or a [linkHandler]. Each call of Step does a bounded amount of work and says
// what the driver must do next. [Session.nextAction] chooses one of four ways to execute a batch:
//
//   - Reads run on committed state ([committedReader]). If they need a [readConfirmation] first,
//     Step returns conn.Waiting.
//   - A batch with a write becomes a [submission]. Step returns conn.Waiting, and the Backend owns
//     the session until it has reported the result. An event loop may have the next such batches
//     evaluated meanwhile; see [heldBatches].
//   - On a standby, the [forwarder] sends the batch to the active. Step returns conn.Waiting if an
//     event loop could send it. Otherwise RunBlocking does.
//   - A command that may wait runs alone in RunBlocking, or is held by the [blocker].
//
// Replies are in the order of the commands, and none is released before everything that it depends
// on is committed and applied. On an event loop Step never waits: a command that would is restarted
// on a dedicated goroutine (R22).
//
// # The end of the connection
//
// Code that finds a reason to end the connection only records it in end. Every wait returns to
// [Session.nextAction], which asks what that reason still allows; see package ending. The same
// question is asked again only where no step lies in between: under the sequencer lock, between the
// commands of a batch, and before a request to the active.
//
// # Other goroutines
//
// They may use info, end, presence, pushes, and the parts of subscriptions, tracker, blocker and
// forwarder that say so. Everything else belongs to the goroutine that drives the session.
type Session struct {
	srv      *Server
	info     info.Client
	end      ending.State   // why the connection ends, if it does
	presence *conn.Presence // notices that the client has left
	input    commandReader
	out      *resp.Writer
	memory   sessionMemory
	// Returns the connection to a command that uses it directly; nil on a forwarding link.
	hijack func() net.Conn
	keep   func() net.Conn // the same, for a connection that outlives the session
	inLoop bool            // Step runs on an event loop and must not block

	carriesLinks atomic.Bool // the connection has become the stream of an agent

	// Set if the session serves the commands that a standby or an agent forwards.
	relayed bool
	peer    string     // the standby
	agent   *agentLink // nil for a standby
	served  *forward.ServedLink
	refused *resp.Error // why the last submission was refused

	// What the client has set.
	identity          identity
	tx                transaction
	subscriptions     subscriptions
	tracker           tracker
	pushes            pushQueue
	replConf          psyncserver.ReplConf
	replyOff, skipOne bool // CLIENT REPLY
	muted             bool // the current command sends no reply
	receipts          bool // writes are answered with a receipt
	readOnly          bool // the client sent READONLY

	// What earlier batches have left.
	writeBlock   *resp.Error          // if set, the reply to all writes; see blockWrites
	writeRefused bool                 // see [submission.closeIfWritesRepeat]
	lastWrite    forward.LastWritePos // for WAIT
	lastBatch    struct {             // for DEBUG LASTLSN
		LSN         wal.LSN // the last record that the last submission wrote or saw
		wroteRecord bool
	}

	// The batch in progress.
	batch     batch
	action    action // of the last Step
	mode      batchMode
	refusal   *resp.Error             // in modeRefused
	miss      *kv.Miss                // to fetch before the batch runs
	streamed  *commands.StreamedArray // the streamed reply in progress
	published publications
	audit     auditor
	clock     commandClock
	timer     requestTimer
	long      longWork
	call      call

	// The ways to execute it.
	reads        committedReader
	confirmation readConfirmation
	submission   submission
	held         heldBatches
	uploads      uploader
	blocker      blocker
	fwd          forwarder
	router       router
	order        subscribeOrder
}

const (
	batchBytes  = 1 << 20 // argument bytes after which a batch ends
	keepOutput  = 64 << 10
	keepScratch = 64 << 10
)

// newSession returns the session for one connection. If auth is true and a password is set, the
// client must authenticate.
func newSession(srv *Server, id int64, addr, laddr string, auth bool) *Session {
	s := &Session{srv: srv, out: resp.NewWriter(srv.opts.MaxOutputBytes)}
	s.info.Init(id, addr, laddr)
	s.info.Blocked = s.blocker.blocked
	s.end.Init(srv.ctx, s.endWait)
	s.presence = conn.NewPresence(nil, &s.end) // until a connection is attached
	s.input = commandReader{srv: srv, buffer: resp.NewReader(srv.opts.Limits)}
	s.call = call{s: s, Call: commands.Call{W: s.out, Shared: &srv.shared, Host: commandHost{s}}}
	s.call.RandState.Seed(rand.Uint64(), rand.Uint64())

	s.identity = identity{
		srv: srv, client: &s.info, end: &s.end, users: &srv.users.admitted,
		required: auth, markAuthenticated: func() {},
	}
	s.pushes = pushQueue{client: &s.info, end: &s.end, identity: &s.identity, stall: &s.memory.stall}
	s.subscriptions = subscriptions{srv: srv, client: &s.info, pushes: &s.pushes}
	s.tracker = tracker{srv: srv, client: &s.info, pushes: &s.pushes, reads: &s.reads}
	s.published = publications{srv: srv}
	s.timer = requestTimer{srv: srv}
	s.clock = commandClock{srv: srv, call: &s.call.Call}
	s.reads = committedReader{srv: srv, call: &s.call.Call, clock: &s.clock, long: &s.long, confirmation: &s.confirmation}
	s.confirmation.init(s)
	s.fwd = forwarder{s: s, links: srv.links.NewClient(id), retry: srv.retries.NewWaiter()}
	s.router = router{s: s, retry: srv.retries.NewWaiter()}
	s.blocker = blocker{s: s, retryFn: s.blocker.retry}
	s.tx.s, s.uploads.s, s.held.s = s, s, s
	s.audit.s = s
	s.order = subscribeOrder{
		srv: srv, batch: &s.batch, identity: &s.identity, input: &s.input, subscriptions: &s.subscriptions, fwd: &s.fwd,
	}
	s.long = longWork{s: s, onLong: s.long.handle}
	s.submission.init(s)
	s.memory.init(s)
	s.setAuthed(!s.identity.mustLogin())
	return s
}

// Input returns the reader that takes received bytes when the state is NeedInput.
func (s *Session) Input() *resp.Reader { return s.input.buffer }

// Output returns the replies to send. Call [Session.ClearOutput] after sending them.
func (s *Session) Output() []byte {
	if len(s.held.settled) > 0 {
		return s.held.settled
	}
	return s.out.Bytes()
}

// TakeOutput transfers ownership of the output buffer to the caller, which must then call
// [Session.ClearOutput].
func (s *Session) TakeOutput() []byte {
	if len(s.held.settled) > 0 {
		return slices.Clone(s.held.settled)
	}
	return s.out.Take()
}

// ClearOutput drops the output.
func (s *Session) ClearOutput() {
	if len(s.held.settled) > 0 {
		s.held.clearSettled()
		s.timer.settled = s.timer.settled[:0]
	} else if !s.held.pending() { // otherwise it has the replies of a batch in flight
		s.out.Reset(s.keptOutput())
		s.timer.unsent = s.timer.unsent[:0]
	}
	s.memory.settleOutput()
}

// ResultReady returns a channel that is signaled once each time Step returns Waiting.
func (s *Session) ResultReady() <-chan struct{} { return s.submission.doneCh }

// Step executes the next batch: all complete commands that were received, within limits.
func (s *Session) Step(ctx context.Context) conn.State {
	switch {
	case len(s.held.settled) > 0:
		return conn.Deliver
	case s.held.pending():
		return conn.Waiting
	}
	s.pushes.acceptRequest()
	s.action = s.nextAction()
	s.memory.stall.setServing(len(s.batch.entries) > 0)
	s.memory.stall.observe()
	switch s.action {
	case actClose:
		return conn.Closing
	case actProtocolError:
		return s.protocolError()
	case actNeedInput:
		return s.needInput()
	case actStream:
		return s.writeNextChunk()
	case actHold, actAwaitResult:
		return conn.Waiting
	case actDeliver:
		return conn.Deliver
	case actConfirm:
		return s.confirmation.request()
	case actRead:
		return s.runReadOnlyBatch()
	case actSubmit:
		return s.submission.submitBatch(ctx)
	case actUpload:
		return s.uploads.submitChunk(ctx)
	case actSendFromLoop:
		if s.fwd.trySend() {
			return conn.Waiting
		}
		return conn.Blocking
	case actQueueOnLoop:
		s.fwd.queueOnLoop()
		return conn.Flush
	case actAnswerAtGate:
		return s.answerAtGate()
	case actFetch:
		s.fetchMissing()
		return conn.Flush
	case actPrecompute:
		s.long.precompute()
		return conn.Flush
	default:
		return conn.Blocking
	}
}

// needInput is called when all complete commands are answered.
func (s *Session) needInput() conn.State {
	rt := &s.router
	if (rt.redirectedTo != "" || rt.holdExpired) && !s.input.buffer.HasPartialRequest() {
		rt.redirectedTo, rt.holdExpired = "", false
	}
	s.recordUsage()
	return conn.NeedInput
}

// RunBlocking does the action for which Step has returned conn.Blocking.
func (s *Session) RunBlocking(ctx context.Context) {
	if s.action == actForward || s.action == actRunAlone {
		s.action = s.nextAction() // sending the earlier replies may have taken long
	}
	switch s.action {
	case actDelayLogin:
		s.sendDelayedAuthReply(ctx)
	case actAwaitLease:
		if !s.awaitLeaseOrRefuse(ctx) {
			s.finishBatch()
		}
	case actAskForModules:
		s.askForModules(ctx)
	case actAwaitMemory:
		s.memory.await()
	case actAwaitRoute:
		s.router.wait(ctx)
	case actAwaitUnpause:
		s.waitForPause()
	case actAwaitSubscribes:
		s.order.await(ctx)
	case actAwaitConfirmations:
		s.awaitConfirmations()
	case actForward, actAwaitAnswer:
		s.fwd.run(ctx)
	case actForwardReads:
		if s.fwd.onStandby() {
			s.fwd.run(ctx)
		}
	case actRunAlone:
		s.runAlone(ctx)
	default: // the next Step does it
	}
}

// runAlone executes a batch of one command that may wait.
func (s *Session) runAlone(ctx context.Context) {
	s.call.ctx = ctx
	defer func() { s.call.ctx = nil }()
	s.mode = modeView
	s.clock.read()
	s.batch.seek(0)
	s.runCommand(s.batch.advance())
	if s.streamed == nil {
		s.finishBatch()
	}
}

// runReadOnlyBatch executes a read-only batch, in several steps if its replies are large.
func (s *Session) runReadOnlyBatch() conn.State {
	s.mode = modeView
	s.clock.read()
	if !s.fwd.canReadLocally() {
		s.action = actForwardReads
		return conn.Blocking
	}
	if !s.relayed {
		defer s.published.send() // their replies leave now, and the batch may never finish
	}
	for opened := s.clock.wall; s.mayRunNext(); {
		s.runCommand(s.batch.advance())
		if (s.out.Len() > commands.ChunkBytes || s.clock.wall != opened || s.long.mustLeave) && s.batch.unfinished() {
			// Do not hold the view while sending, because replacing the state waits for open views.
			// With a new time, the next view may also show that this node is no longer the active.
			s.reads.close() // the client may take its time
			return conn.Flush
		}
	}
	if s.streamed == nil { // a streamed reply still needs the view
		s.finishBatch()
	}
	return conn.Flush
}

// SettleBatch processes the result of a submission. It keeps the replies on success and rewrites
// them otherwise.
func (s *Session) SettleBatch() { s.settle(false) }

func (s *Session) settle(confirmed bool) {
	switch {
	case s.confirmation.waiting():
		s.confirmation.settle()
	case s.held.pending():
		s.held.settle(confirmed)
	default:
		s.submission.settle(confirmed)
	}
}

// TrySettleBatch implements [conn.Session].
func (s *Session) TrySettleBatch() bool {
	if s.fwd.inFlight.Load() != nil {
		s.fwd.tryRelay() // otherwise the next Step asks for a goroutine
		return true
	}
	if s.confirmation.waiting() {
		s.confirmation.settle()
		return true
	}
	if s.submission.awaitsConfirmationToSettle() {
		return false
	}
	r := s.submission.result
	failed := r.arrived.Load() && r.err != nil
	confirmed := !failed && len(s.uploads.list) == 0 && !s.uploads.inFlight && s.srv.opts.Backend.TryConfirmActive()
	if !confirmed && !s.srv.opts.Backend.Ready() {
		return false
	}
	s.settle(confirmed)
	return true
}

// mayRunNext reports whether the batch has a command that has not started, and may start it. If it
// may not, the batch ends before that command.
func (s *Session) mayRunNext() bool {
	if !s.end.Allows(ending.Execute) {
		s.batch.deferRest()
	}
	return s.batch.unfinished()
}

// batchInProgress reports whether the batch is unfinished.
func (s *Session) batchInProgress() bool { return s.batch.unfinished() || s.streamed != nil }

// AbandonSubmission stops waiting for a submission and reports its outcome as unknown (R13). That
// is better than just closing the connection, after which many clients retry the write. A later
// call to done is ignored.
func (s *Session) AbandonSubmission() {
	if l := s.fwd.inFlight.Load(); l != nil {
		l.Abort() // the forwarder then finds the answer lost
		<-s.ResultReady()
		return
	}
	if s.confirmation.waiting() {
		s.confirmation.state = confirmationNone
		s.end.Record(ending.Unanswered)
		s.finishBatch()
		return
	}
	sub := &s.submission
	sub.inFlight = false
	s.end.Record(ending.StateUnknown)
	defer s.held.takeOutput()
	if s.held.pending() && !s.held.abandon() {
		return
	}
	if k := s.blocker.onKeys; k != nil { // first take the session back from the sequencer
		s.srv.opts.Backend.EndWait(&k.waiter, backend.ErrWaitCanceled)
	}
	if sub.closesIfUnknown() || !sub.evaluated || sub.panicked != nil {
		s.out.Truncate(sub.base)
		s.end.Record(ending.Unanswered)
	} else {
		s.srv.stats.Unknown.Add(1)
		sub.rewriteUnknown()
	}
	s.finishBatch()
}

// finishBatch ends the batch.
func (s *Session) finishBatch() {
	s.timeBatch()
	s.order.endBatch()
	s.long.endBatch()
	s.reads.close()
	s.confirmation.endBatch()
	s.blocker.lastIDsCurrent = nil
	s.tracker.hasRead = false
	s.uploads.end()
	if !s.relayed { // a forwarded batch may yet be refused: see linkHandler.execute
		s.published.send()
	}
	s.call.statusValid = false
	s.batch.seek(len(s.batch.entries))
	s.submission.current = nil
	s.memory.settle()
	s.recordActivity()
}

// recordActivity publishes the time, database and transaction of the session for CLIENT LIST.
func (s *Session) recordActivity() {
	s.info.SetDB(s.call.DB)
	queued := -1
	if s.tx.open || s.call.InExec {
		queued = len(s.tx.queued)
	}
	s.info.RecordActivity(s.clock.now, queued)
}

// Close releases the session's resources in the Backend. A submission in flight may still call
// done.
func (s *Session) Close() {
	s.memory.account.Close()
	s.fwd.request.end()
	s.long.endBatch()
	s.router.retry.Done()
	s.order.leaveQueues()
	s.abortStreamedReply()
	s.StopPushes()
	if s.relayed {
		s.srv.messages.RemoveLink(s.relayLink())
		s.agent.endTracking()
	}
	if s.reads.view != nil {
		_ = s.reads.view.Close() // no client is left to report the error to
		s.reads.view = nil
	}
	s.tx.discard()
	if !s.uploads.inFlight { // otherwise the sequencer may still use them
		s.uploads.end()
	}
}

// OutputQueued implements [conn.Session].
func (s *Session) OutputQueued() (until time.Time) {
	s.memory.stall.observe()
	if s.streamed != nil {
		return s.streamed.Deadline // a push message would land inside the reply
	}
	s.pushes.release()
	return time.Time{}
}
