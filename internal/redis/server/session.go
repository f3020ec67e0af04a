package server

import (
	"context"
	"errors"
	"net"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/info"
	"repld/internal/redis/link"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/replica"
	"repld/internal/redis/resp"
	"repld/wal"
)

// State is what the driver of a Session does next.
type State uint8

const (
	// NeedInput: send Output, read bytes into Input, call Step.
	NeedInput State = iota
	// Flush: send Output, now or with what comes next, call Step.
	Flush
	// Deliver: send Output now, because what comes next may take for ever, call Step.
	Deliver
	// Waiting: a batch is with the Backend. Receive from Done, call Settle, then Step.
	Waiting
	// Blocking: call Block, which may wait, then Step. In a loop (share) it means: call alone, then Step, on a goroutine that may wait.
	Blocking
	// Closing: send Output, close the connection, call Close.
	Closing
)

// mode is how the batch in progress is executed.
type mode uint8

const (
	modeView    mode = iota // reads from committed state; there are no writes
	modeSubmit              // everything under the sequencer lock
	modeRefused             // writes are answered with Session.refusal, reads from committed state
)

// entry is one command of a batch.
type entry struct {
	cmd       *commands.Command // nil: unknown
	container *commands.Command // of an unknown subcommand
	args      [][]byte
	size      int    // of the arguments
	from, to  int    // its reply, in the output
	db        int    // that was chosen behind it
	quiet     bool   // the client wants no reply
	local     bool   // executed without looking at state
	effects   bool   // put effects into the log
	receipt   bool   // is answered with a receipt
	waits     bool   // for a key to have something
	long      bool   // has a script that is known to run for long
	overdue   bool   // is forwarded once more after its timeout: see popAgain
	index     int    // in the forwarded request that it came with
	id        []byte // that an older standby gave to it: see once
}

// Session is the protocol state of one connection, apart from its socket: bytes in, replies out. One goroutine at a time
// drives it.
type Session struct {
	srv  *Server
	in   *resp.Reader
	out  *resp.Writer
	info info.Client // read by other sessions

	// Connection state.
	auth, authed      bool   // the listener asks for the password; it was given, or need not be
	known             func() // tells the gate that it is no stranger any more
	late              late
	user              *acl.User // nil: default, who may do everything
	replyOff, skipOne bool      // CLIENT REPLY
	muted             bool      // the command in progress answers nothing
	receipts          bool      // writes are answered with a receipt
	closing           bool
	tx                transaction
	fwd               forwarding
	uploading         uploading
	relayed           bool        // a standby sends what its own clients want
	served            *servedLink // if relayed, unless the standby is of an older version
	parked            parked
	listening         listening
	pusher            func() func(b []byte) // of the driver: how messages are sent; nil on a link
	surrender         func() net.Conn       // of the driver: the connection, for a command that speaks on it by itself; nil on a link
	wish              replica.Wish
	published         []*pubsub.Message
	tells             bool        // a standby tells over this link who listens there
	refused           *resp.Error // why the newest submission was refused, for ServeForwarded
	barred            *resp.Error // answers writes behind a refusal after which clients repeat them
	last              link.Place  // for WAIT
	lastBatch         struct {    // for DEBUG LASTLSN
		LSN   wal.LSN // the last record that the last submission wrote or saw
		wrote bool
	}

	// The batch in progress. Its arguments are memory of in.
	batch     []entry
	next      int               // first entry that is not executed
	held      []entry           // taken from in, for later batches
	usual     *commands.Command // the last one that is known by its name alone
	protoErr  error
	sequencer bool // the batch needs it
	heavy     bool // the batch has large arguments or replies
	blocking  bool // the batch is one command that may wait
	mode      mode
	refusal   *resp.Error
	view      backend.View
	viewErr   error
	listing   *commands.Listing // the reply in progress
	now       time.Time
	wall      time.Time     // now, by the clock that keys expire by
	clock     time.Duration // end of the previous command, since the server's start
	call      call

	// A submission. The callbacks are made once, so that a batch allocates nothing.
	base      int // output before the batch
	db        int // that was chosen before it
	waiting   bool
	evaluated bool // the callback ran
	epoch     wal.Epoch
	recorded  int // bytes of its records
	seq       backend.Sequence
	current   *entry
	panicked  any
	doneCh    chan struct{}
	result    struct { // written by done, read after doneCh
		LSN wal.LSN
		err error
		at  time.Duration // since the server's start
	}
	settled    time.Duration // when the Backend answered what is not sent yet; zero if nothing waits or nobody asks
	answered   func()        // in a loop: a submission has its result
	inLoop     bool          // whoever calls Step must not wait
	evaluateFn func(backend.Sequence) error
	doneFn     func(wal.LSN, error)
	recordFn   func(*kv.Txn) error
	tryFn      func(backend.Sequence) bool
}

const (
	batchBytes   = 1 << 20 // arguments of one batch, unless a single command has more
	replyBytes   = 4 << 20 // or with the reply
	recordBytes  = 4 << 20 // a submission ends with the record that exceeds this: 20 bytes of APPEND make one as large as the value
	keepOutput   = 64 << 10
	keepBatchLen = 4096
	keepScratch  = 64 << 10
)

// newSession makes the session of one connection; auth asks for the password if there is one.
func newSession(srv *Server, id int64, addr, laddr string, auth bool) *Session {
	s := &Session{
		srv:    srv,
		in:     resp.NewReader(srv.opts.Limits),
		out:    resp.NewWriter(srv.opts.MaxOutputBytes),
		auth:   auth,
		known:  func() {},
		doneCh: make(chan struct{}, 1),
	}
	s.info.Init(id, addr, laddr)
	s.call = call{s: s, Call: commands.Call{W: s.out, Home: &srv.home, Host: s}}
	s.evaluateFn, s.doneFn, s.recordFn, s.tryFn = s.evaluate, s.done, s.record, s.try
	s.setAuthed(!s.mustLogin())
	return s
}

func (s *Session) setUser(u *acl.User) {
	s.endBatch() // it was put together for what the former user may do
	s.user = u
	s.info.SetUser(s.UserName())
	if s.listening.keeper != nil {
		s.track(s.listening.mode) // with the keys that this user may read
	}
}

func (s *Session) setAuthed(ok bool) {
	s.authed = ok
	s.in.SetAuthenticated(ok)
	if ok {
		s.known()
	}
}

// share makes the session one whose driver must not wait: answered is called when a submission has its result, and what may wait is Blocking.
func (s *Session) share(answered func()) {
	s.answered, s.inLoop = answered, true
}

// alone says whether the driver may wait for a while.
func (s *Session) alone(yes bool) { s.inLoop = !yes }

// slow reports whether the batch may wait for something or take long, so that it would hold others up.
func (s *Session) slow() bool {
	return len(s.batch) == 1 && s.batch[0].cmd != nil && s.batch[0].cmd.Has(commands.Alone) || s.batch[0].long || s.srv.large.has(s.batch) || !s.srv.opts.Backend.Ready()
}

// Input is the reader to put received bytes into, when the state is NeedInput.
func (s *Session) Input() *resp.Reader { return s.in }

// Output are replies to send; Sent tells that they were.
func (s *Session) Output() []byte { return s.out.Bytes() }

// takeOutput gives the output's memory away, before Sent.
func (s *Session) takeOutput() []byte { return s.out.Take() }

// Sent drops the output.
func (s *Session) Sent() {
	s.out.Reset(keepOutput)
	if s.settled != 0 {
		s.srv.opts.OnReply(time.Since(s.srv.started) - s.settled)
		s.settled = 0
	}
}

// Done is signalled once for each Waiting.
func (s *Session) Done() <-chan struct{} { return s.doneCh }

// Step executes the next batch: all complete commands that were received, within limits.
func (s *Session) Step(ctx context.Context) State {
	s.join()
	if s.listing != nil {
		return s.list()
	}
	if s.late.wait > 0 {
		return Blocking
	}
	if s.next >= len(s.batch) && !s.closing {
		s.collect()
	}
	if s.fwd.link != nil && s.srv.opts.Forward.Active() {
		s.dropLink() // what is watched there counts as changed
	}
	switch {
	case s.closing:
		return Closing
	case len(s.batch) == 0 && s.protoErr != nil:
		return s.spoilt()
	case len(s.batch) == 0:
		return NeedInput
	case s.heldUp():
		return Blocking
	case s.inLoop && s.slow():
		return Blocking
	case s.blocking, s.mustForward():
		return Blocking
	case s.sequencer && s.batch[0].waits && s.out.Len() > 0 && !s.relayed:
		return Deliver
	case s.sequencer && s.mustUpload():
		return s.upload(ctx)
	case s.sequencer:
		return s.submit(ctx)
	}
	return s.runView()
}

// Block executes a batch of one command that may wait, or has the active execute a batch.
func (s *Session) Block(ctx context.Context) {
	if s.late.wait > 0 {
		s.answerLate(ctx)
		return
	}
	if s.heldUp() {
		s.waitForPause(ctx)
		return
	}
	if !s.blocking || s.mustForward() {
		s.runRemote(ctx)
		return
	}
	s.call.ctx = ctx
	defer func() { s.call.ctx = nil }()
	s.mode = modeView
	s.begin()
	s.next = 1
	s.run(&s.batch[0])
	if s.listing == nil {
		s.finish()
	}
}

// runView executes a batch without writes, in pieces if its replies are long.
func (s *Session) runView() State {
	s.mode = modeView
	s.begin()
	if !s.readable() {
		return Blocking
	}
	for s.next < len(s.batch) && !s.closing {
		e := &s.batch[s.next]
		s.next++
		s.run(e)
		if s.out.Len() > commands.PieceBytes && s.next < len(s.batch) {
			s.closeView() // the client may take its time, and a state that is to be replaced waits for views
			return s.after(Flush)
		}
	}
	if s.listing == nil { // else the view is still read
		s.finish()
	}
	return s.after(Flush)
}

// submit gives the batch to the sequencer.
func (s *Session) submit(ctx context.Context) State {
	s.mode = modeSubmit
	s.base, s.db = s.out.Len(), s.call.DB
	s.waiting, s.evaluated, s.recorded = true, false, 0
	if s.tx.needStatus {
		s.call.status() // must not be asked for under the lock
	}
	if busy := s.srv.home.Scripts.Busy(); busy != nil {
		s.doneFn(0, busy)
	} else {
		s.srv.opts.Backend.Submit(ctx, s.evaluateFn, s.doneFn)
	}
	select {
	case <-s.doneCh:
		s.Settle()
		return s.after(Flush)
	default:
		return Waiting
	}
}

// evaluate runs under the sequencer lock. A panic must not reach the lock's owner: it is kept and raised by Settle.
func (s *Session) evaluate(seq backend.Sequence) error {
	s.evaluated = true
	if s.barred != nil {
		return s.barred
	}
	if s.served != nil && !s.served.mayWrite(seq.Epoch()) {
		return errFenced
	}
	s.seq, s.epoch = seq, seq.Epoch()
	defer func() {
		s.seq = nil
		if v := recover(); v != nil {
			s.panicked = v
		}
	}()
	s.begin()
	for s.next < len(s.batch) && !s.closing && s.panicked == nil {
		e := &s.batch[s.next]
		s.next++
		s.run(e)
		if s.recorded > recordBytes || s.out.Len()-s.base > replyBytes {
			s.endBatch() // the Backend asks for room before the next one, and replies are held until all of the batch is committed
		}
	}
	return nil
}

// done is called by the Backend, on its goroutine.
func (s *Session) done(lsn wal.LSN, err error) {
	s.result.LSN, s.result.err = lsn, err
	if s.srv.opts.OnReply != nil {
		s.result.at = time.Since(s.srv.started)
	}
	s.doneCh <- struct{}{}
	if s.answered != nil {
		s.answered()
	}
}

// Settle takes the result of a submission: the replies stand, or are rewritten.
func (s *Session) Settle() { s.settle(false) }

// settleNow is Settle, unless that might wait.
func (s *Session) settleNow() bool {
	released := s.result.err == nil && len(s.uploading.list) == 0 && !s.uploading.part && s.srv.opts.Backend.Released()
	if !released && !s.srv.opts.Backend.Ready() {
		return false
	}
	s.settle(released)
	return true
}

func (s *Session) settle(released bool) {
	s.waiting = false
	if s.uploading.part {
		s.uploaded(s.result.err)
		return
	}
	s.settled = s.result.at
	if v := s.panicked; v != nil {
		s.panicked = nil
		panic(v)
	}
	err := s.result.err
	if s.unpark(err) {
		return
	}
	if err == nil && !released && !s.srv.opts.Backend.Release() {
		err = backend.ErrUnknown
	}
	if err != nil {
		if !s.failed(err) {
			return // the next Step forwards it
		}
	} else {
		s.last = link.Place{Epoch: s.epoch, LSN: s.result.LSN}
		s.lastBatch.LSN, s.lastBatch.wrote = s.result.LSN, s.wrote()
		s.addReceipts()
	}
	s.finish()
}

// failed rewrites the replies of a submission that did not succeed, false if it is to be forwarded instead.
func (s *Session) failed(err error) bool {
	var refusal *resp.Error // apart from Settle because it is on the heap
	switch {
	case errors.As(err, &refusal) && s.park(refusal):
		return false
	case errors.As(err, &refusal):
		s.refused = refusal
		s.rewriteRefused(refusal)
		s.closing = s.closing || refusal == s.barred
	case !s.evaluated: // nothing ran, so nothing is unknown
		s.rewriteRefused(resp.Errorf("ERR", "%v", err))
	case s.closesIfUnknown():
		s.srv.stats.Unknown.Add(1)
		s.out.Truncate(s.base)
		s.closing = true
	default:
		s.last = link.Place{Epoch: s.epoch, LSN: s.result.LSN}
		s.srv.stats.Unknown.Add(1)
		s.srv.opts.Logger.Warn("write outcome unknown", "client", s.info.ID, "error", err)
		s.rewriteUnknown()
	}
	return true
}

// closesIfUnknown reports whether an unknown outcome ends the connection without a reply: for a
// blocking command (see unpark), and for a standby that can ask the next active for the outcome.
// The messages of such a batch are dropped, so its saved replies would wrongly report them as sent.
func (s *Session) closesIfUnknown() bool {
	return s.pops() || s.served.saves() && len(s.published) == 0
}

// busy reports whether the batch is not at its end.
func (s *Session) busy() bool { return s.next < len(s.batch) || s.listing != nil }

// wrote reports whether the batch has a record of its own.
func (s *Session) wrote() bool {
	for i := range s.batch {
		if s.batch[i].effects {
			return true
		}
	}
	return false
}

// Abandon ends a submission whose result will not be waited for: its outcome is unknown (R13). That is better said than left
// to a closed connection, after which many clients repeat the write. done may still come, and is not listened to.
func (s *Session) Abandon() {
	if s.parked.waits.Load() { // first nobody else may have the session
		s.srv.opts.Backend.EndWait(&s.parked.waiter, backend.ErrLeft)
	}
	s.waiting, s.closing = false, true
	switch {
	case s.closesIfUnknown():
		s.out.Truncate(s.base)
	case s.evaluated && s.panicked == nil:
		s.srv.stats.Unknown.Add(1)
		s.rewriteUnknown()
	}
	s.finish()
}

// begin fixes the time of the batch.
func (s *Session) begin() {
	s.now = time.Now()
	s.clock = s.now.Sub(s.srv.started)
	s.wall = s.now.Add(s.srv.opts.Correct())
	s.call.Now, s.call.NowMs = s.now, s.wall.UnixMilli()
}

// finish ends the batch.
func (s *Session) finish() {
	s.closeView()
	s.endUploads()
	if !s.relayed { // else the batch may yet be refused: see forwarded.execute
		s.sendPublished()
	}
	s.call.statusValid = false
	s.next = len(s.batch)
	s.current = nil
	s.info.Use(s.call.DB)
	queued := -1
	if s.tx.open {
		queued = len(s.tx.queued)
	}
	s.info.Active(s.now, s.in.Buffered(), queued)
}

// closeView has the next command that reads open a view of its own.
func (s *Session) closeView() {
	if s.view != nil {
		if err := s.view.Close(); err != nil {
			s.srv.opts.Logger.Warn("failed to close a read view", "error", err)
		}
	}
	s.view, s.viewErr = nil, nil
}

// after is the state after a batch.
func (s *Session) after(st State) State {
	if s.closing {
		return Closing
	}
	return st
}

// Close gives up what the session holds in the Backend. A submission that is under way may still call done.
func (s *Session) Close() {
	s.endListing()
	s.unlistenAll()
	if s.tells {
		s.srv.messages.Elsewhere(s.source(), pubsub.Table{})
	}
	if s.view != nil {
		_ = s.view.Close() // the session is gone: nobody to tell
		s.view = nil
	}
	s.tx.discard(s)
}
