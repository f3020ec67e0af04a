package replicate

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"repld/internal/base/aligntick"
	"repld/wal"
)

// senderStream is one log stream served by a Sender. Only the goroutine of Serve writes to it
// (run). A second goroutine reads from it (readLoop) and passes responses to the first.
type senderStream struct {
	s     *Sender
	o     *SenderOptions
	peer  PeerInfo
	group string
	conn  net.Conn
	l     *deadlineConn
	log   *slog.Logger
	began time.Time

	// Set by run before the reading goroutine starts, and immutable afterwards.
	hello    hello
	epoch    wal.Epoch
	standby  *standbyState // nil when fast-forwarding
	hadAcked bool          // the standby acked in this epoch on an earlier stream

	// Owned by the writing goroutine.
	w                *msgWriter
	sentCommitted    wal.LSN // highest committed LSN sent in a frame or heartbeat
	sentSyncVersion  uint64
	seeding          bool    // Sender.seeding tracks the standby
	transferred      bool    // records or a snapshot were sent
	avgRecordBytes   float64 // moving average of frame bytes per record
	heartbeatTicker  aligntick.Ticker
	scratch          [heartbeatSize]byte
	pauseStart       time.Time // start of the last pause in bulk traffic
	pauseEnd         time.Time // end of that pause
	committedAtPause wal.LSN   // committed LSN at pauseStart

	// Signals to the writing goroutine.
	responses chan response // capacity 1, as only one request is outstanding
	commitCh  chan struct{} // capacity 1
	syncCh    chan struct{} // capacity 1
	done      chan struct{} // closed when the stream must end
	reading   sync.WaitGroup

	mu       sync.Mutex
	stopErr  error // first error passed to stop
	progress *Progress
	status   StandbyStatus
	ready    bool // hello was accepted
	// While holding is true, the log must be retained after hold, the LSN of the snapshot being
	// sent.
	hold    wal.LSN
	holding bool
}

// response is a message from the standby that the writing goroutine waits for.
type response struct {
	t   msgType
	b   []byte
	act Action // set for msgReady
}

func newSenderStream(s *Sender, peer PeerInfo, group string, conn net.Conn) *senderStream {
	l := &deadlineConn{Conn: conn, idle: s.o.AnswerTimeout, write: s.o.WriteTimeout, sent: &s.totals.bytes}
	return &senderStream{
		s: s, o: &s.o, peer: peer, group: group, conn: conn, l: l, w: newMsgWriter(l, s.o.BatchBytes), began: time.Now(),
		log:       s.o.Logger.With("standby", peer.Node),
		responses: make(chan response, 1), commitCh: make(chan struct{}, 1), syncCh: make(chan struct{}, 1),
		done: make(chan struct{}), progress: NewProgress(s.o.Log),
	}
}

// stop makes the stream end; the first reason is kept.
func (st *senderStream) stop(why error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.stopErr != nil {
		return
	}
	st.stopErr = why
	close(st.done)
	st.l.cancel()
}

func (st *senderStream) stopReason() error {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.stopErr
}

// quiescedHeartbeat is the heartbeat interval of a quiesced group. It is well below the receiver's
// IdleTimeout.
const quiescedHeartbeat = 2 * time.Second

// run serves the stream and returns why it ended.
func (st *senderStream) run() error {
	r := newMsgReader(st.l, 8<<10, 0)
	if err := st.acceptHello(r); err != nil {
		return err
	}
	// The session's keepalive finds a dead peer; a standby may be silent while it installs a
	// snapshot.
	st.l.idle = 0
	st.reading.Go(func() { st.readLoop(r) })
	st.heartbeatTicker = st.o.Bell.Ticker(st.o.Heartbeat, quiescedHeartbeat)
	defer st.heartbeatTicker.Stop()
	err := st.serve()
	if why := st.stopReason(); why != nil {
		return why
	}
	return err
}

// acceptHello reads hello, decides whether to serve, and answers.
func (st *senderStream) acceptHello(r *msgReader) error {
	t, b, err := r.next()
	if err != nil {
		return fmt.Errorf("read hello: %w", err)
	}
	if t != msgHello {
		return fmt.Errorf("%w: message type %d instead of hello", ErrProtocol, t)
	}
	if st.hello, err = decodeJSON[hello](b); err == nil {
		err = st.hello.check()
	}
	if err != nil {
		return err
	}
	if err := st.checkHello(); err != nil {
		return err
	}
	sync := st.s.syncSet()
	st.sentSyncVersion = sync.Version
	end := st.o.Log.End().LSN
	w := welcome{
		Node: st.o.Node, Epoch: st.epoch, Holder: st.o.Fence.Holder(), Sync: sync, Committed: min(st.o.Committed(), end), End: end,
	}
	if st.hello.Purpose == Follow {
		st.standby, st.seeding = st.s.registerFollower(st), st.s.seeding.connect(st)
	}
	st.mu.Lock()
	st.ready = true
	st.status = StandbyStatus{
		Name: st.peer.Node, Incarnation: st.peer.Incarnation, Purpose: st.hello.Purpose, State: StateProbe,
		Voter: st.hello.Voter, Durable: st.hello.End.LSN, Applied: st.hello.Applied.LSN, Since: st.began,
	}
	st.mu.Unlock()
	st.log.Info("standby joined", "purpose", st.hello.Purpose, "epoch", st.epoch, "standby_epoch", st.hello.Epoch,
		"end", st.hello.End.String(), "voter", st.hello.Voter)
	return st.w.send(msgWelcome, w)
}

// checkHello sets the stream's epoch, and refuses the stream if it must not be served.
func (st *senderStream) checkHello() error {
	h := st.hello
	st.epoch = st.o.Fence.Epoch()
	switch {
	case h.Group != st.o.Group || (st.group != "" && st.group != st.o.Group):
		return st.refuse(CodeGroup, fmt.Sprintf("this is group %q", st.o.Group))
	case h.Node != st.peer.Node:
		return st.refuse(CodeNode, fmt.Sprintf("the session is with node %q", st.peer.Node))
	case h.Epoch > st.epoch:
		// The standby has seen a newer epoch: we are the stale side (R4, R15).
		st.o.OnStale(h.Epoch, "")
		return st.refuse(CodeUnfenced, fmt.Sprintf("the sender is in epoch %d and has not seen epoch %d yet", st.epoch, h.Epoch))
	case h.Purpose == FastForward && h.Epoch != st.epoch:
		return st.refuse(CodeStale, fmt.Sprintf("the sender is already in epoch %d", st.epoch))
	}
	if err := st.o.MayServe(h.Purpose); err != nil {
		return st.refuse(CodeNotServing, err.Error())
	}
	return nil
}

// refuse sends a rejection to the standby and returns it as an error.
func (st *senderStream) refuse(code, message string) error {
	st.sendReject(code, message)
	return fmt.Errorf("stream was refused: %s: %s", code, message)
}

func (st *senderStream) sendReject(code, message string) {
	r := reject{Code: code, Message: message, Epoch: st.o.Fence.Epoch(), Holder: st.o.Fence.Holder()}
	_ = st.w.send(msgReject, r) // best effort: the stream ends anyway
}

// checkEpoch rejects the stream and returns an error if this node's epoch has changed.
func (st *senderStream) checkEpoch() error {
	if e := st.o.Fence.Epoch(); e != st.epoch {
		st.sendReject(CodeStale, fmt.Sprintf("the sender is now in epoch %d", e))
		return &StaleEpochError{Epoch: e, Holder: st.o.Fence.Holder(), Ours: true}
	}
	return nil
}

// end closes the stream. After a protocol error it also closes the session, whose data cannot be
// trusted.
func (st *senderStream) end(err error) {
	if errors.Is(err, ErrProtocol) {
		st.sendReject(CodeProtocol, err.Error())
	}
	st.l.cancel()
	st.reading.Wait()
	_ = st.conn.Close()
	if errors.Is(err, ErrProtocol) {
		closeSession(st.conn, err)
	}
	if err == nil || errors.Is(err, io.EOF) {
		st.log.Info("standby left", "purpose", st.hello.Purpose)
		return
	}
	st.log.Warn("stream to standby ended", "purpose", st.hello.Purpose, "err", err)
}

// closeSession closes the session of c, if c is a Mesh stream.
func closeSession(c net.Conn, why error) {
	if s, ok := c.(interface{ CloseSession(error) }); ok {
		s.CloseSession(why)
	}
}

func (st *senderStream) currentStatus() (StandbyStatus, bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	x := st.status
	x.State = st.progress.State()
	if x.State == StateStream {
		x.Sent = st.progress.Sent().LSN
		x.BytesBehind = int64(float64(st.o.Log.End().LSN-min(x.Durable, st.o.Log.End().LSN)) * st.avgRecordBytes)
	}
	if x.Seeding != nil {
		seed := *x.Seeding
		x.Seeding = &seed
	}
	return x, st.ready
}

func (st *senderStream) retentionLSN() (wal.LSN, bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.progress.State() == StateStream {
		return st.progress.Durable(), true
	}
	return st.hold, st.holding
}
