package replicate

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"repld/snapshot"
	"repld/wal"
)

// Receiver receives the log of one group from a sender. Run may be called repeatedly, for one
// stream at a time.
type Receiver struct {
	o        ReceiverOptions
	running  sync.Mutex
	received atomic.Uint64 // bytes

	mu     sync.Mutex
	status ReceiverStatus
}

// NewReceiver validates the options and returns a Receiver.
func NewReceiver(o ReceiverOptions) (*Receiver, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	return &Receiver{o: o}, nil
}

// Status describes the current stream, or else the last one.
func (r *Receiver) Status() ReceiverStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.status
	if s.Seeding != nil {
		seed := *s.Seeding
		s.Seeding = &seed
	}
	return s
}

// Run receives the log on a stream opened to source, and then closes the stream. It returns when
// ctx is done or on the first error, such as *StaleEpochError or *RefusedError. A fast-forward
// returns nil once the log is durable at until; Follow ignores until. The log must have no open
// Writer.
//
// Receive, append, fsync and ack all happen on the caller's goroutine, so an ack never precedes its
// fsync. This also provides the ordering that R3 needs without a lock. When a candidate surveys
// this node, the node persists the new epoch and then reads the end of the log, whereas Run appends
// and then reads the epoch before it acks. So either the survey response includes a record, or the
// record is not acked.
func (r *Receiver) Run(ctx context.Context, stream net.Conn, source string, purpose StreamPurpose, until wal.Position) error {
	if !r.running.TryLock() {
		_ = stream.Close()
		return errors.New("receiver is already running on another stream")
	}
	defer r.running.Unlock()
	f := newReceiverStream(r, stream, source, purpose, until)
	defer receiveBuffers.Put(f.in.br)
	stop := context.AfterFunc(ctx, f.l.cancel)
	defer stop()
	r.markRunning(f)
	err := f.run(ctx)
	r.o.OnStreaming("", 0)
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	f.end(err)
	r.mu.Lock()
	r.status.Running, r.status.Seeding = false, nil
	r.mu.Unlock()
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("stream from %s ended: %w", source, io.ErrUnexpectedEOF)
	}
	return err
}

func (r *Receiver) markRunning(f *receiverStream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status = ReceiverStatus{Running: true, Purpose: f.purpose, Source: f.source, State: StateProbe}
}

func (r *Receiver) updateStatus(change func(*ReceiverStatus)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.status)
}

// receiverStream is the state of one Receiver.Run call. That call's goroutine owns all fields.
type receiverStream struct {
	r       *Receiver
	o       *ReceiverOptions
	source  string
	purpose StreamPurpose
	until   wal.Position
	conn    net.Conn
	l       *deadlineConn
	in      *msgReader
	out     *msgWriter

	epoch   wal.Epoch
	holder  string
	sync    uint64  // version of the sync set that is persisted
	target  wal.LSN // this node becomes a voter once this LSN is durable
	revoked bool    // this stream made it a non-voter
	known   wal.LSN // up to here our log is part of the sender's history
	state   ProgressState
	done    bool // a fast-forward has reached its target

	batch      []*wal.Frame
	batchBytes int
	committed  wal.LSN   // as reported by the source
	at         time.Time // the source's wall clock in that report
	reported   wal.LSN   // last LSN passed to OnCommitted
	scratch    [ackSize]byte

	// State of a snapshot transfer.
	snap          *snapshot.Receiver
	manifest      snapshot.Manifest
	epochs        wal.Epochs       // the sender's epoch history, if it provided one
	shared        wal.LSN          // end of the proven common prefix; later records were saved
	missing       map[string]int64 // files still to come, with their sizes
	file          io.WriteCloser
	fileRemaining int64 // bytes of the current file not yet received
	// endBusy ends the maxprocs.BeginBusy period of the transfer.
	endBusy func()
}

// receiveBuffers reuses read buffers across streams. Unused ones are garbage collected, so a group
// that is active on this node holds none.
var receiveBuffers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 1<<20) }}

func newReceiverStream(r *Receiver, stream net.Conn, source string, purpose StreamPurpose, until wal.Position) *receiverStream {
	l := &deadlineConn{Conn: stream, idle: r.o.IdleTimeout, write: r.o.WriteTimeout, received: &r.received}
	buf := receiveBuffers.Get().(*bufio.Reader)
	buf.Reset(l)
	return &receiverStream{
		r: r, o: &r.o, source: source, purpose: purpose, until: until, conn: stream, l: l,
		in: &msgReader{l: l, br: buf, maxFrame: r.o.MaxFrameBytes}, out: newMsgWriter(l, 4<<10), state: StateProbe,
	}
}

// run sends hello and handles messages until an error occurs or a fast-forward completes.
func (f *receiverStream) run(ctx context.Context) error {
	if err := f.exchangeHello(); err != nil {
		return err
	}
	for !f.done {
		t, b, err := f.in.next()
		if err != nil {
			return err
		}
		if err := f.checkEpoch(); err != nil {
			return err
		}
		if err := f.handleMessage(ctx, t, b); err != nil {
			return err
		}
		if !f.batchIsComplete() {
			continue
		}
		if err := f.appendAndAck(); err != nil {
			return err
		}
	}
	return nil
}

// checkEpoch rejects the stream and returns an error if this node has seen a newer epoch (R3, R4).
func (f *receiverStream) checkEpoch() error {
	e := f.o.Fence.Epoch()
	if e == f.epoch {
		return nil
	}
	return f.rejectStale(e)
}

func (f *receiverStream) rejectStale(e wal.Epoch) error {
	holder := f.o.Fence.Holder()
	f.reject(CodeStale, fmt.Sprintf("epoch %d is stale", f.epoch), e, holder)
	return &StaleEpochError{Epoch: e, Holder: holder}
}

func (f *receiverStream) reject(code, message string, e wal.Epoch, holder string) {
	// Best effort: the stream ends.
	_ = f.out.send(msgReject, reject{Code: code, Message: message, Epoch: e, Holder: holder})
}

func (f *receiverStream) handleMessage(ctx context.Context, t msgType, b []byte) error {
	switch t {
	case msgHeartbeat:
		return f.handleHeartbeat(b)
	case msgReject:
		return f.handleReject(b)
	case msgSync:
		return f.handleSyncSet(b)
	}
	switch {
	case f.state == StateStream && t == msgFrame:
		return f.handleFrame(b)
	case f.state != StateSnapshot && t == msgManifest:
		return f.handleManifest(ctx, b)
	case f.state == StateProbe && t == msgProbe:
		return f.handleProbe(b)
	case f.state == StateProbe && t == msgBegin:
		return f.handleBegin(ctx, b)
	case f.state == StateSnapshot && t == msgFile:
		return f.handleFileHeader(ctx, b)
	case f.state == StateSnapshot && t == msgData:
		return f.handleFileData(ctx, b)
	}
	return fmt.Errorf("%w: message type %d in state %s", ErrProtocol, t, f.state)
}

func (f *receiverStream) setState(s ProgressState) {
	f.state = s
	if s == StateStream && f.purpose == Follow {
		f.o.OnStreaming(f.source, f.epoch)
	} else {
		f.o.OnStreaming("", 0)
	}
	f.r.updateStatus(func(st *ReceiverStatus) { st.State = s })
}

// end closes the stream. After a protocol error it also closes the session, whose data may be
// corrupt (W11).
func (f *receiverStream) end(err error) {
	if f.file != nil {
		_ = f.file.Close()
	}
	if f.snap != nil {
		f.snap.Stop() // the next stream uses the same directory
		f.endBusy()
	}
	bad, code := errors.Is(err, ErrProtocol), ""
	switch _, local := errors.AsType[*fs.PathError](err); {
	case bad:
		code = CodeProtocol
	case errors.Is(err, snapshot.ErrNoSpace):
		code = CodeNoSpace
	case local && f.state == StateSnapshot: // the sender reports why the seeding does not advance
		code = CodeInternal
	}
	if code != "" {
		f.reject(code, err.Error(), f.o.Fence.Epoch(), f.o.Fence.Holder())
	}
	_ = f.conn.Close()
	if bad {
		closeSession(f.conn, err)
	}
}
