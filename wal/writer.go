package wal

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/largevalue"
)

// Writer implements group commit on the active. Callers append records under a short lock, and a
// single goroutine turns them into frames. While one frame is being synced, the next one fills.
// There are two invariants:
//
//   - LSNs are assigned in the order of the Append calls, and frames hold records in LSN order.
//   - OnDurable(p) means that every record up to p.LSN is synced locally. No record is reported as
//     durable after a failure (R10).
//
// All methods are safe for concurrent use.
type Writer struct {
	l    *Log
	o    WriterOptions
	comp *compressor
	once sync.Once // ensures that OnError is called once

	wake    chan struct{} // capacity 1; signals new work or shutdown
	pace    chan struct{} // capacity 1; signals Progress, or that enough records are queued
	done    chan struct{} // closed when the goroutine exits
	stopped chan struct{} // closed by the first failure

	// progress is the LSN last passed to Progress.
	progress atomic.Uint64
	last     LSN       // last LSN of the newest frame; owned by the goroutine
	began    time.Time // when that frame's write began; owned by the goroutine
	groupCommitState

	// fullOrStopped is true if mu.err is set or the queue exceeds its limit. It is written with mu
	// held, and saves most writes from locking mu two more times.
	fullOrStopped atomic.Bool

	mu struct {
		sync.Mutex
		queue []*pendingFrame // pending frames; the last one is still filling
		free  []*pendingFrame
		next  LSN // LSN of the next record
		guess int // buffer size hint, taken from the last frame
		// Signal pace when the only chunk has this many records; 0 disables.
		notifyAtCount uint32
		queued        int // bytes of QueueBytes used by records that are not durable yet
		// Closed when the queue is back within its limit; nil if no waiters.
		room chan struct{}
		err  error // ErrClosed or the log's failure; once set, Append fails
	}
}

// pendingFrame is a pending frame. buf holds space for the header, followed by the raw payload.
type pendingFrame struct {
	buf        []byte
	first      LSN
	count      uint32
	since      time.Time // when the first record was appended
	queueBytes int       // bytes charged against QueueBytes
}

// NewWriter starts a Writer that appends to the log in o.Epoch. While it is open, NewWriter,
// AppendFrames, TruncateTail and Reset return ErrWriterOpen. Other errors are ErrStaleEpoch,
// ErrFailed and ErrClosed.
func (l *Log) NewWriter(o WriterOptions) (*Writer, error) {
	o.ensureDefaults()
	o.FrameBytes = min(o.FrameBytes, int(l.o.MaxFrameBytes))
	comp, err := newCompressor(o.Codec)
	if err != nil {
		return nil, err
	}
	l.app.Lock()
	defer l.app.Unlock()
	if err := l.checkWritable(false); err != nil {
		return nil, err
	}
	end := l.End()
	if o.Epoch < end.Epoch || o.Epoch == 0 {
		return nil, fmt.Errorf("%w: writer of epoch %d, the log is in epoch %d", ErrStaleEpoch, o.Epoch, end.Epoch)
	}
	w := &Writer{l: l, o: o, comp: comp, wake: make(chan struct{}, 1), pace: make(chan struct{}, 1), done: make(chan struct{}), stopped: make(chan struct{})}
	w.mu.next = end.LSN + 1
	l.mu.Lock()
	l.mu.writer = w
	l.mu.Unlock()
	go w.run()
	return w, nil
}

func (o *WriterOptions) ensureDefaults() {
	if o.Codec == 0 {
		o.Codec = CodecS2
	}
	if o.Committed == nil {
		o.Committed = func() LSN { return 0 }
	}
	if o.OnDurable == nil {
		o.OnDurable = func(Position) {}
	}
	if o.OnFrame == nil {
		o.OnFrame = func(FrameTimes) {}
	}
	if o.OnError == nil {
		o.OnError = func(error) {}
	}
	if o.QueueBytes <= 0 {
		o.QueueBytes = DefaultQueueBytes
	}
	if o.FrameBytes <= 0 {
		o.FrameBytes = DefaultFrameBytes
	}
	if o.Now == nil {
		o.Now = time.Now
	}
}

// Append copies a record into the current frame and returns its LSN. The record is durable once
// OnDurable reports it. Append never waits for I/O, so callers with unbounded input must call Admit
// first. On ErrTooLarge, ErrClosed or ErrFailed, nothing was appended.
func (w *Writer) Append(kind Kind, payload []byte) (LSN, error) {
	return w.AppendParts(kind, Parts{payload})
}

// Parts is a payload that is the concatenation of its elements.
type Parts [][]byte

// Len returns the length of the payload.
func (p Parts) Len() (n int) {
	for _, part := range p {
		n += len(part)
	}
	return n
}

// AppendParts is like Append, and saves the caller a copy of a payload that is not in one piece.
func (w *Writer) AppendParts(kind Kind, payload Parts) (LSN, error) {
	size := recordSize(nil) + payload.Len()
	if uint64(size) > uint64(w.l.o.MaxFrameBytes) {
		return 0, fmt.Errorf("%w: record of %d bytes: want at most %d", ErrTooLarge, payload.Len(), w.l.o.MaxFrameBytes)
	}
	w.mu.Lock()
	if w.mu.err != nil {
		err := w.mu.err
		w.mu.Unlock()
		return 0, err
	}
	lsn, fresh, full := w.appendLocked(kind, payload, size)
	w.mu.Unlock()
	w.notifyAppend(fresh, full)
	return lsn, nil
}

// AppendAll is like Append for several records, and returns the LSN of the first. The records get
// consecutive LSNs, and share a frame if they fit.
func (w *Writer) AppendAll(records []Record) (first LSN, err error) {
	for _, r := range records {
		if size := recordSize(r.Payload); uint64(size) > uint64(w.l.o.MaxFrameBytes) {
			return 0, fmt.Errorf("%w: record of %d bytes: want at most %d", ErrTooLarge, len(r.Payload), w.l.o.MaxFrameBytes)
		}
	}
	w.mu.Lock()
	if err := w.mu.err; err != nil {
		w.mu.Unlock()
		return 0, err
	}
	first = w.mu.next
	var anyFresh, anyFull bool
	for _, r := range records {
		_, fresh, full := w.appendLocked(r.Kind, Parts{r.Payload}, recordSize(r.Payload))
		anyFresh, anyFull = anyFresh || fresh, anyFull || full
	}
	w.mu.Unlock()
	w.notifyAppend(anyFresh, anyFull)
	return first, nil
}

// appendLocked adds a record to the current chunk. The caller must hold w.mu.
func (w *Writer) appendLocked(kind Kind, payload Parts, size int) (lsn LSN, fresh, full bool) {
	c, fresh := w.pendingFrameFor(size)
	before := len(c.buf)
	c.buf = appendRecord(c.buf, kind, payload...)
	c.count++
	room := largevalue.QueueCost(len(c.buf)-before, w.o.QueueBytes)
	c.queueBytes += room
	if w.mu.queued += room; w.mu.queued > w.o.QueueBytes {
		w.fullOrStopped.Store(true)
	}
	lsn = w.mu.next
	w.mu.next++
	full = fresh && len(w.mu.queue) > 1 || w.mu.notifyAtCount > 0 && c.count >= w.mu.notifyAtCount
	return lsn, fresh, full
}

// notifyAppend wakes the writer goroutine after an append.
func (w *Writer) notifyAppend(fresh, full bool) {
	if fresh {
		w.signal()
	}
	if full {
		trySignal(w.pace)
	}
}

// pendingFrameFor returns the current chunk, or a new one if size more bytes do not fit. The caller
// must hold w.mu.
func (w *Writer) pendingFrameFor(size int) (c *pendingFrame, fresh bool) {
	if n := len(w.mu.queue); n > 0 {
		c = w.mu.queue[n-1]
		if len(c.buf)-HeaderSize+size <= w.o.FrameBytes {
			return c, false
		}
	}
	if n := len(w.mu.free); n > 0 && size <= w.o.FrameBytes {
		c, w.mu.free = w.mu.free[n-1], w.mu.free[:n-1]
	} else {
		c = &pendingFrame{buf: make([]byte, HeaderSize, max(w.mu.guess, 2*HeaderSize+size))}
	}
	c.first, c.count, c.since, c.queueBytes = w.mu.next, 0, time.Now(), 0
	w.mu.queue = append(w.mu.queue, c)
	return c, true
}

func (w *Writer) signal() { trySignal(w.wake) }

func trySignal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Progress notifies the Writer that the records up to lsn are complete, which normally means
// committed. See WriterOptions.Pace.
func (w *Writer) Progress(lsn LSN) {
	w.progress.Store(uint64(lsn))
	trySignal(w.pace)
}

// Admit applies backpressure: it blocks while more than QueueBytes are not yet durable. The error
// is ErrClosed, ErrFailed or the context's error.
func (w *Writer) Admit(ctx context.Context) error {
	for w.fullOrStopped.Load() {
		w.mu.Lock()
		err, full := w.mu.err, w.mu.queued > w.o.QueueBytes
		if full && w.mu.room == nil {
			w.mu.room = make(chan struct{})
		}
		room := w.mu.room
		w.mu.Unlock()
		if err != nil || !full {
			return err
		}
		select {
		case <-room:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Full reports whether Admit would wait now.
func (w *Writer) Full() bool {
	if !w.fullOrStopped.Load() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.err == nil && w.mu.queued > w.o.QueueBytes
}

// stop shuts the writer down after a failure and wakes all waiters. Nothing more is appended or
// reported as durable. It may be called more than once.
func (w *Writer) stop(err error) {
	w.once.Do(func() {
		w.mu.Lock()
		w.mu.err, w.mu.queue = err, nil
		w.fullOrStopped.Store(true)
		if w.mu.room != nil {
			close(w.mu.room)
			w.mu.room = nil
		}
		w.mu.Unlock()
		close(w.stopped)
		w.signal()
		w.o.OnError(err)
	})
}

// Close makes all appended records durable and stops the writer. It returns the log's failure, if
// any. Once Log.Fail has been called, it does not wait for a stuck sync.
func (w *Writer) Close() error {
	w.mu.Lock()
	if w.mu.err == nil {
		w.mu.err = ErrClosed
		w.fullOrStopped.Store(true)
		if w.mu.room != nil {
			close(w.mu.room)
			w.mu.room = nil
		}
	}
	w.mu.Unlock()
	w.signal()
	trySignal(w.pace)
	select {
	case <-w.done:
	case <-w.stopped:
	}
	l := w.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.writer == w {
		l.mu.writer = nil
	}
	return l.mu.failed
}
