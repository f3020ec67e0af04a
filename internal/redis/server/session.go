package server

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
	"repld/internal/redis/forward"
	"repld/internal/redis/info"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/pubsub"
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

// batchEntry is one command of a batch.
type batchEntry struct {
	cmd         *commands.Command // nil: unknown
	container   *commands.Command // parent of an unknown subcommand
	args        [][]byte
	size        int    // total bytes of the arguments
	from, to    int    // offsets of the reply in the output
	db          int    // database selected after the command
	quiet       bool   // the client wants no reply
	local       bool   // executed without accessing the state
	effects     bool   // put effects into the log
	receipt     bool   // is answered with a receipt
	mayBlock    bool   // may block on a key
	timedOut    bool   // has blocked, and runs once more to find the stored result of its id
	restarts    uint8  // discarded executions; see restartCommand
	requeued    bool   // since the last restart; see RetryWithoutFetch
	prefetched  bool   // its keys were added to a kv.Miss
	scriptError bool   // an error reply is that of the script itself; see blockWrites
	changesConn bool   // a failure closes the connection, because its state cannot be restored
	overdue     bool   // is forwarded once more after its timeout: see prepareBlockingRetry
	index       int    // position in its forwarded request
	id          []byte // ID from an older standby; see executeOnce
}

// Session is the protocol state of one connection, independent of its socket. It turns received
// bytes into replies. One goroutine at a time drives it.
type Session struct {
	srv      *Server
	in       *resp.Reader
	out      *resp.Writer
	info     info.Client    // read by other sessions
	presence *conn.Presence // whether the client has left

	// Connection state.
	// The listener requires authentication; the client has authenticated or need not.
	auth, authed      bool
	markAuthenticated func() // notifies the connection limiter
	delayedAuth       delayedAuthReply
	user              *acl.User // nil for the unrestricted default user
	replyOff, skipOne bool      // CLIENT REPLY
	muted             bool      // the current command sends no reply
	receipts          bool      // writes are answered with a receipt
	readOnly          bool      // the client sent READONLY
	closing           bool
	tx                transaction
	forwardMode       forwardMode
	fwd               forwarder
	uploads           uploadState
	relayed           bool                // the session serves commands forwarded by a standby
	peer              string              // that standby
	served            *forward.ServedLink // set if relayed
	blockState        blockedState
	pushes            pushState
	pusher            func() func(b []byte) // see conn.Conn.Pusher; nil on a forwarding link
	// Returns the connection to a command that uses it directly; nil on a forwarding link.
	hijack    func() net.Conn
	replConf  psyncserver.ReplConf
	published []*pubsub.Message
	// Why the newest submission was refused, for ServeForwarded.
	refused      *resp.Error
	writeBlock   *resp.Error          // if set, the reply to all writes; see blockWrites
	redirectedTo string               // see noteRedirect
	holdExpired  bool                 // the input so far has waited for an active long enough
	writeRefused bool                 // see closeIfWritesRepeat
	lastWrite    forward.LastWritePos // for WAIT
	lastBatch    struct {             // for DEBUG LASTLSN
		LSN         wal.LSN // the last record that the last submission wrote or saw
		wroteRecord bool
	}

	// The batch in progress. Its arguments point into the buffer of s.in.
	batch          []batchEntry
	next           int               // first entry that is not executed
	deferred       []batchEntry      // parsed commands left for later batches
	cachedCmd      *commands.Command // last looked-up command without subcommands
	protoErr       error
	needsSequencer bool // the batch must run under the sequencer lock
	hasLargeData   bool // the batch has large arguments or replies
	blocking       bool // the batch is one command that may wait
	mode           batchMode
	route          route // in cluster mode
	refusal        *resp.Error
	view           backend.View
	viewErr        error
	miss           *kv.Miss                // to fetch before the batch runs
	streamed       *commands.StreamedArray // the streamed reply in progress
	now            time.Time
	wall           time.Time     // now on the corrected clock used for expiry
	clock          time.Duration // end of the previous command, since the server's start
	clockRead      time.Duration // value of clock at now
	misses         missScore     // see IsCold
	call           call

	// The submission in progress. The callbacks are created once, so that a batch does not
	// allocate.
	base          int  // output length before the batch
	db            int  // database selected before the batch
	evaluated     bool // the callback ran
	epoch         wal.Epoch
	recordedBytes int // total size of the submission's records
	seq           backend.Sequence
	current       *batchEntry
	panicked      any
	doneCh        chan struct{}
	result        struct { // written by done, read after doneCh
		LSN wal.LSN
		err error
		at  time.Duration // since the server's start
	}
	// When the result for the unsent output arrived; zero if there is none or OnReply is nil.
	resultTime time.Duration
	onResult   func() // notifies the connection that a submission has a result; may be nil
	inLoop     bool   // Step runs on an event loop and must not block
	evaluateFn func(backend.Sequence) error
	doneFn     func(wal.LSN, error)
	recordFn   func(*kv.Txn) error
	tryFn      func(backend.Sequence, string) backend.Attempt
}

const (
	batchBytes = 1 << 20 // argument bytes after which a batch ends
	replyBytes = 4 << 20 // reply bytes after which a submission ends
	// Record bytes after which a submission ends; a 20-byte APPEND can write a record as large as
	// the value.
	recordBytes  = 4 << 20
	keepOutput   = 64 << 10
	keepBatchLen = 4096
	keepScratch  = 64 << 10
)

// newSession returns the session for one connection. If auth is true and a password is set, the
// client must authenticate.
func newSession(srv *Server, id int64, addr, laddr string, auth bool) *Session {
	s := &Session{
		srv:               srv,
		in:                resp.NewReader(srv.opts.Limits),
		out:               resp.NewWriter(srv.opts.MaxOutputBytes),
		auth:              auth,
		markAuthenticated: func() {},
		doneCh:            make(chan struct{}, 1),
	}
	s.info.Init(id, addr, laddr)
	s.info.Blocked = s.blocked
	s.presence = conn.NewPresence(nil, s.ClientLeft) // until a connection is attached
	s.fwd = forwarder{s: s, links: srv.links.NewClient()}
	s.call = call{s: s, Call: commands.Call{W: s.out, Shared: &srv.shared, Host: s}}
	s.call.RandState.Seed(rand.Uint64(), rand.Uint64())
	s.evaluateFn, s.doneFn, s.recordFn, s.tryFn = s.runSequencedBatch, s.onBackendResult, s.executeInTxn, s.retryBlocked
	s.setAuthed(!s.mustLogin())
	return s
}

func (s *Session) setUser(u *acl.User) {
	s.deferRestOfBatch() // the batch was built with the previous user's permissions
	// Other sessions read the user of a MONITOR connection.
	s.srv.monitors.mu.Lock()
	s.user = u
	s.srv.monitors.mu.Unlock()
	s.info.SetUser(s.UserName())
	if s.pushes.subscriber != nil {
		s.enableTracking(s.pushes.mode) // restrict tracking to the keys that this user may read
	}
}

func (s *Session) setAuthed(ok bool) {
	s.authed = ok
	s.in.SetAuthenticated(ok)
	if ok {
		s.markAuthenticated()
	}
}

// Input returns the reader that takes received bytes when the state is NeedInput.
func (s *Session) Input() *resp.Reader { return s.in }

// Output returns the replies to send. Call [Session.ClearOutput] after sending them.
func (s *Session) Output() []byte { return s.out.Bytes() }

// TakeOutput transfers ownership of the output buffer to the caller, which must then call
// [Session.ClearOutput].
func (s *Session) TakeOutput() []byte { return s.out.Take() }

// ClearOutput drops the output.
func (s *Session) ClearOutput() {
	s.out.Reset(keepOutput)
	if s.resultTime != 0 {
		s.srv.opts.OnReply(time.Since(s.srv.started) - s.resultTime)
		s.resultTime = 0
	}
}

// ResultReady returns a channel that is signaled once each time Step returns Waiting.
func (s *Session) ResultReady() <-chan struct{} { return s.doneCh }

// Step executes the next batch: all complete commands that were received, within limits.
func (s *Session) Step(ctx context.Context) conn.State {
	s.acceptPushRequest()
	if s.streamed != nil {
		if s.inLoop {
			return conn.Blocking // the rest may be on the disk
		}
		return s.writeNextChunk()
	}
	if s.delayedAuth.wait > 0 {
		return conn.Blocking
	}
	if s.next >= len(s.batch) && !s.closing {
		s.collectBatch()
	}
	if s.fwd.links.Watching() && s.srv.active.Active() {
		s.fwd.links.CloseLink() // keys watched on the link count as changed
	}
	switch {
	case s.closing:
		return conn.Closing
	case len(s.batch) == 0 && s.protoErr != nil:
		return s.protocolError()
	case len(s.batch) == 0:
		if (s.redirectedTo != "" || s.holdExpired) && !s.in.HasPartialRequest() {
			s.redirectedTo, s.holdExpired = "", false
		}
		s.recordUsage()
		return conn.NeedInput
	case s.srv.opts.Cluster != nil && s.updateRoute(), s.isPaused():
		return conn.Blocking
	case s.inLoop && s.mayStallLoop():
		return conn.Blocking
	case s.blocking, s.mustForward():
		return conn.Blocking
	case s.needsSequencer && s.batch[0].mayBlock && s.out.Len() > 0 && !s.relayed:
		return conn.Deliver
	case s.miss != nil:
		s.fetchMissing()
		return conn.Flush
	case s.needsSequencer && s.mustUpload():
		return s.submitUploadChunk(ctx)
	case s.needsSequencer:
		return s.submitBatch(ctx)
	}
	return s.runReadOnlyBatch()
}

// RunBlocking executes a batch of one command that may wait, or forwards a batch to the active.
func (s *Session) RunBlocking(ctx context.Context) {
	if s.delayedAuth.wait > 0 {
		s.sendDelayedAuthReply(ctx)
		return
	}
	if s.route.held {
		s.waitForRoute(ctx)
		return
	}
	if s.isPaused() {
		s.waitForPause()
		return
	}
	if !s.blocking && !s.onStandby() {
		return // a pause has ended or the role has changed, so Step decides again
	}
	if !s.blocking || s.mustForward() {
		s.fwd.run(ctx)
		return
	}
	s.call.ctx = ctx
	defer func() { s.call.ctx = nil }()
	s.mode = modeView
	s.readClocks()
	s.next = 1
	s.runCommand(&s.batch[0])
	if s.streamed == nil {
		s.finishBatch()
	}
}

// runReadOnlyBatch executes a read-only batch, in several steps if its replies are large.
func (s *Session) runReadOnlyBatch() conn.State {
	s.mode = modeView
	s.readClocks()
	if !s.canReadLocally() {
		return conn.Blocking
	}
	for opened := s.wall; s.next < len(s.batch) && !s.closing; {
		e := &s.batch[s.next]
		s.next++
		s.runCommand(e)
		if (s.out.Len() > commands.ChunkBytes || s.wall != opened) && s.next < len(s.batch) {
			// Do not hold the view while sending, because replacing the state waits for open views.
			// With a new time, the next view may also show that this node is no longer the active.
			s.closeView() // the client may take its time
			return s.stateOrClosing(conn.Flush)
		}
	}
	if s.streamed == nil { // a streamed reply still needs the view
		s.finishBatch()
	}
	return s.stateOrClosing(conn.Flush)
}

// submitBatch gives the batch to the sequencer.
func (s *Session) submitBatch(ctx context.Context) conn.State {
	s.mode = modeSubmit
	s.misses.recordWrite()
	s.base, s.db = s.out.Len(), s.call.DB
	s.evaluated, s.recordedBytes = false, 0
	if s.tx.unbatched || s.call.prefetchStatus {
		s.call.groupStatus() // must not be fetched under the sequencer lock
	}
	if busy := s.srv.shared.Scripts.BusyError(); busy != nil {
		s.doneFn(0, busy)
	} else {
		s.srv.opts.Backend.Submit(ctx, s.evaluateFn, s.doneFn)
	}
	select {
	case <-s.doneCh:
		s.SettleBatch()
		return s.stateOrClosing(conn.Flush)
	default:
		return conn.Waiting
	}
}

// runSequencedBatch executes the batch under the sequencer lock. A panic must not reach the lock's
// owner, so it is saved and raised again by SettleBatch.
func (s *Session) runSequencedBatch(seq backend.Sequence) error {
	s.evaluated = true
	if s.writeBlock != nil {
		return s.writeBlock
	}
	if s.relayed && !s.served.MayWrite(seq.Epoch()) {
		return errLinkClosed
	}
	if s.mayTakeFromKey() && s.presence.Left() {
		return backend.ErrWaitCanceled
	}
	s.seq, s.epoch = seq, seq.Epoch()
	defer func() {
		s.seq = nil
		if v := recover(); v != nil {
			s.panicked = v
		}
	}()
	s.readClocks()
	for s.next < len(s.batch) && !s.closing && s.panicked == nil {
		e := &s.batch[s.next]
		s.next++
		s.runCommand(e)
		if s.recordedBytes > recordBytes || s.out.Len()-s.base > replyBytes {
			// The Backend checks capacity between batches, and replies are held until the whole
			// batch is committed.
			s.deferRestOfBatch()
		}
	}
	if len(s.batch) == 0 {
		return errNothingExecuted
	}
	return nil
}

// onBackendResult is called by the Backend, on its goroutine.
func (s *Session) onBackendResult(lsn wal.LSN, err error) {
	s.result.LSN, s.result.err = lsn, err
	if s.srv.opts.OnReply != nil {
		s.result.at = time.Since(s.srv.started)
	}
	s.doneCh <- struct{}{}
	if s.onResult != nil {
		s.onResult()
	}
}

// SettleBatch processes the result of a submission. It keeps the replies on success and rewrites
// them otherwise.
func (s *Session) SettleBatch() { s.settleBatch(false) }

// TrySettleBatch implements [conn.Session].
func (s *Session) TrySettleBatch() bool {
	confirmed := s.result.err == nil && len(s.uploads.list) == 0 && !s.uploads.inFlight && s.srv.opts.Backend.TryConfirmActive()
	if !confirmed && !s.srv.opts.Backend.Ready() {
		return false
	}
	s.settleBatch(confirmed)
	return true
}

func (s *Session) settleBatch(confirmed bool) {
	if s.uploads.inFlight {
		s.finishUploadPart(s.result.err)
		return
	}
	s.resultTime = s.result.at
	s.now = time.Now() // the connection is idle from the reply on
	if v := s.panicked; v != nil {
		s.panicked = nil
		panic(v)
	}
	err := s.result.err
	if err == errNothingExecuted {
		s.finishBatch()
		return
	}
	if s.finishBlocked(err) {
		return
	}
	if err == nil && !confirmed && !s.srv.opts.Backend.ConfirmActive() {
		err = backend.ErrUnknown
	}
	if err != nil {
		if !s.handleFailure(err) {
			return // the next Step forwards it
		}
	} else {
		s.lastWrite = forward.LastWritePos{Epoch: s.epoch, LSN: s.result.LSN}
		s.lastBatch.LSN, s.lastBatch.wroteRecord = s.result.LSN, s.wroteRecord()
		s.addReceipts()
	}
	s.finishBatch()
}

// handleFailure rewrites the replies of an unsuccessful submission. It returns false if the batch
// should be forwarded instead.
func (s *Session) handleFailure(err error) bool {
	var refusal *resp.Error // escapes to the heap, so it is kept out of settle
	switch {
	case errors.As(err, &refusal) && s.retainForForwarding(refusal):
		return false
	case errors.As(err, &refusal):
		s.refused = refusal
		s.rewriteRefusedReplies(refusal)
		s.closing = s.closing || refusal == s.writeBlock
		s.closeIfWritesRepeat()
	case !s.evaluated: // nothing ran, so nothing is unknown
		s.rewriteRefusedReplies(resp.Errorf("ERR", "%v", err))
	case s.closesIfUnknown():
		s.srv.stats.Unknown.Add(1)
		s.out.Truncate(s.base)
		s.closing = true
	default:
		s.lastWrite = forward.LastWritePos{Epoch: s.epoch, LSN: s.result.LSN}
		s.srv.stats.Unknown.Add(1)
		s.srv.opts.Logger.Warn("write outcome unknown", "client", s.info.ID, "error", err)
		s.rewriteUnknownOutcome()
	}
	return true
}

// closesIfUnknown reports whether an unknown outcome ends the connection without a reply: for a
// blocking command (see finishBlocked), and for a standby that can ask the next active for the
// outcome. The messages of such a batch are dropped, so its saved replies would wrongly report them
// as sent.
func (s *Session) closesIfUnknown() bool {
	return s.mayBlockOnKey() || s.served.SavesReplies() && len(s.published) == 0
}

// batchInProgress reports whether the batch is unfinished.
func (s *Session) batchInProgress() bool { return s.next < len(s.batch) || s.streamed != nil }

// wroteRecord reports whether the batch wrote a record.
func (s *Session) wroteRecord() bool {
	for i := range s.batch {
		if s.batch[i].effects {
			return true
		}
	}
	return false
}

// AbandonSubmission stops waiting for a submission and reports its outcome as unknown (R13). That
// is better than just closing the connection, after which many clients retry the write. A later
// call to done is ignored.
func (s *Session) AbandonSubmission() {
	if k := s.blockState.onKeys; k != nil { // first take the session back from the sequencer
		s.srv.opts.Backend.EndWait(&k.waiter, backend.ErrWaitCanceled)
	}
	s.closing = true
	switch {
	case s.closesIfUnknown():
		s.out.Truncate(s.base)
	case s.evaluated && s.panicked == nil:
		s.srv.stats.Unknown.Add(1)
		s.rewriteUnknownOutcome()
	}
	s.finishBatch()
}

// maxClockAge is how old the time that a command sees may be. Within it, the commands of a batch
// share one reading of the clocks.
const maxClockAge = time.Millisecond

// readClocks sets the time for the following commands.
func (s *Session) readClocks() {
	s.now = time.Now()
	s.clock = s.now.Sub(s.srv.started)
	s.clockRead = s.clock
	s.wall = s.now.Add(s.srv.opts.ClockCorrection())
	s.call.Now, s.call.NowMs = s.now, s.wall.UnixMilli()
}

// finishBatch ends the batch.
func (s *Session) finishBatch() {
	s.closeView()
	s.endUploads()
	if !s.relayed { // a forwarded batch may yet be refused: see linkHandler.execute
		s.sendPublished()
	}
	s.call.statusValid = false
	s.next = len(s.batch)
	s.current = nil
	s.info.SetDB(s.call.DB)
	queued := -1
	if s.tx.open {
		queued = len(s.tx.queued)
	}
	s.info.RecordActivity(s.now, queued)
}

// closeView closes the current view. The next read opens a new one.
func (s *Session) closeView() {
	if s.view != nil {
		if err := s.view.Close(); err != nil {
			s.srv.opts.Logger.Warn("failed to close a read view", "error", err)
		}
	}
	s.view, s.viewErr, s.call.View = nil, nil, nil
}

// stateOrClosing returns Closing if the session is closing, and st otherwise.
func (s *Session) stateOrClosing(st conn.State) conn.State {
	if s.closing {
		return conn.Closing
	}
	return st
}

// Close releases the session's resources in the Backend. A submission in flight may still call
// done.
func (s *Session) Close() {
	s.abortStreamedReply()
	s.StopPushes()
	if s.relayed {
		s.srv.messages.RemoveLink(s.relayLink())
	}
	if s.view != nil {
		_ = s.view.Close() // no client is left to report the error to
		s.view = nil
	}
	s.tx.discard(s)
}

// OutputQueued implements [conn.Session].
func (s *Session) OutputQueued() (until time.Time) {
	if s.streamed != nil {
		return s.streamed.Deadline // a push message would land inside the reply
	}
	s.pushes.release()
	return time.Time{}
}
