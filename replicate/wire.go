package replicate

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"repld/internal/base/largevalue"
	"repld/wal"
)

// msgType is the first byte of every message on a log stream.
type msgType uint8

// The message types, with their encoding and the side that sends them. The package comment shows
// their order.
const (
	msgHello     msgType = 1  // JSON, standby
	msgWelcome   msgType = 2  // JSON, sender
	msgReject    msgType = 3  // JSON, both; the stream ends after it
	msgProbe     msgType = 4  // JSON, sender
	msgProbed    msgType = 5  // JSON, standby
	msgBegin     msgType = 6  // JSON, sender
	msgReady     msgType = 7  // JSON, standby
	msgRebuild   msgType = 8  // JSON, standby
	msgFrame     msgType = 9  // exact bytes of a wal frame, sender
	msgHeartbeat msgType = 10 // binary, sender
	msgAck       msgType = 11 // binary, standby
	msgSync      msgType = 12 // JSON, sender
	msgManifest  msgType = 13 // a snapshot's manifest, sender
	msgWant      msgType = 14 // JSON, standby
	msgFile      msgType = 15 // JSON, sender
	msgData      msgType = 16 // bytes of the file, sender
	msgResumed   msgType = 17 // JSON, standby
)

const (
	msgHeader    = 5 // type u8, payload length u32
	controlLimit = 64 << 10
	listLimit    = 8 << 20 // manifest and want
	dataLimit    = 256 << 10
	// writeChunkBytes is the maximum written under one deadline. yamux sends it as one unit, and
	// interleaves other streams between chunks.
	writeChunkBytes = 256 << 10
	// minReceiveRate is the rate, in bytes per second, below which a partly received message times
	// out (W7).
	minReceiveRate = 16 << 10
	// initialAllocBytes limits how much is allocated for a message before its bytes have arrived
	// (W12).
	initialAllocBytes = 1 << 20
)

// maxPayload returns the largest payload of a message, or -1 for an unknown type. It is checked
// before anything is allocated.
func (t msgType) maxPayload(maxFrame uint32) int64 {
	switch t {
	case msgHello, msgWelcome, msgReject, msgProbe, msgProbed, msgBegin, msgReady, msgRebuild, msgSync, msgFile, msgResumed:
		return controlLimit
	case msgManifest, msgWant:
		return listLimit
	case msgFrame:
		return wal.HeaderSize + int64(maxFrame) // the log limits the payload only
	case msgHeartbeat:
		return heartbeatSize
	case msgAck:
		return ackSize
	case msgData:
		return dataLimit
	}
	return -1
}

// deadlineConn applies read and write deadlines to a stream. One goroutine may read and one may
// write; any goroutine may call cancel.
type deadlineConn struct {
	net.Conn
	idle time.Duration // timeout for each read; 0 means none between messages
	// Timeout for writing a chunk; also the base timeout for receiving a message.
	write time.Duration
	// msgDeadline is when the current message must be fully received. The reading goroutine owns
	// it.
	msgDeadline time.Time
	canceled    atomic.Bool
	// Counters of bytes; each may be nil.
	sent, received *atomic.Uint64
}

// expiredDeadline returns a deadline in the past, which interrupts blocked calls.
func expiredDeadline() time.Time { return time.Unix(1, 0) }

// cancel interrupts current and future reads and writes.
func (l *deadlineConn) cancel() {
	l.canceled.Store(true)
	_ = l.Conn.SetDeadline(expiredDeadline())
}

// Read blocks for at most l.idle, and not beyond l.msgDeadline.
func (l *deadlineConn) Read(b []byte) (int, error) {
	d := time.Time{}
	if l.idle > 0 {
		d = time.Now().Add(l.idle)
	}
	if !l.msgDeadline.IsZero() && (d.IsZero() || l.msgDeadline.Before(d)) {
		d = l.msgDeadline
	}
	_ = l.SetReadDeadline(d)
	if l.canceled.Load() { // cancel may have come before our deadline was set
		_ = l.SetReadDeadline(expiredDeadline())
	}
	n, err := l.Conn.Read(b)
	if l.received != nil {
		l.received.Add(uint64(n))
	}
	return n, err
}

// Write writes b in chunks, each under its own deadline.
func (l *deadlineConn) Write(b []byte) (int, error) {
	done := 0
	for done < len(b) {
		_ = l.SetWriteDeadline(time.Now().Add(l.write))
		if l.canceled.Load() {
			return done, ErrStopped
		}
		n, err := l.Conn.Write(b[done:min(len(b), done+writeChunkBytes)])
		done += n
		if l.sent != nil {
			l.sent.Add(uint64(n))
		}
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// msgReader reads messages.
type msgReader struct {
	l        *deadlineConn
	br       *bufio.Reader
	maxFrame uint32
	small    [64]byte
}

func newMsgReader(l *deadlineConn, size int, maxFrame uint32) *msgReader {
	return &msgReader{l: l, br: bufio.NewReaderSize(l, size), maxFrame: maxFrame}
}

// next reads one message. The caller owns the payload of a frame. File data and payloads that fit
// in r.small, such as heartbeats and acks, are valid only until the next call.
func (r *msgReader) next() (msgType, []byte, error) {
	r.l.msgDeadline = time.Time{}
	h, err := r.br.Peek(msgHeader)
	if err != nil {
		if len(h) > 0 && err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	t, n, err := r.parseHeader(h)
	if err != nil {
		return 0, nil, err
	}
	_, _ = r.br.Discard(msgHeader)
	if r.br.Buffered() < n {
		r.l.msgDeadline = time.Now().Add(r.l.write + time.Duration(n/minReceiveRate)*time.Second)
	}
	b, err := r.payload(t, n)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return t, b, err
}

func (r *msgReader) parseHeader(h []byte) (msgType, int, error) {
	t, n := msgType(h[0]), int64(binary.LittleEndian.Uint32(h[1:]))
	switch limit := t.maxPayload(r.maxFrame); {
	case limit < 0:
		return 0, 0, fmt.Errorf("%w: message type %d", ErrProtocol, t)
	case n > limit:
		return 0, 0, fmt.Errorf("%w: message type %d of %d bytes, limit %d", ErrProtocol, t, n, limit)
	}
	return t, int(n), nil
}

func (r *msgReader) payload(t msgType, n int) ([]byte, error) {
	if n <= len(r.small) && t != msgFrame { // frames are kept by the log
		b := r.small[:n]
		_, err := io.ReadFull(r.br, b)
		return b, err
	}
	if t == msgData && n <= r.br.Size() {
		b, err := r.br.Peek(n)
		_, _ = r.br.Discard(len(b))
		return b, err
	}
	defer largevalue.BeginProcessing(n)()
	whole := n
	if t == msgFrame {
		whole += wal.HeaderSize // see wal.DecodePadded
	}
	b := make([]byte, 0, min(whole, initialAllocBytes))
	for len(b) < n {
		if len(b) == cap(b) {
			b = largevalue.Append(make([]byte, 0, min(whole, 2*cap(b))), b)
		}
		at := len(b)
		b = b[:min(n, cap(b))]
		if _, err := io.ReadFull(r.br, b[at:]); err != nil {
			return nil, err
		}
	}
	if cap(b) < whole {
		b = append(make([]byte, 0, whole), b...)
	}
	return b, nil
}

// peekArrived returns the type and payload size of the next message if all of it has arrived. It
// never waits. A message that was cut off by the end of the buffer is completed from the stream,
// which returns the data that it holds even after its deadline.
func (r *msgReader) peekArrived() (msgType, int, bool) {
	if r.br.Buffered() == 0 {
		return 0, 0, false
	}
	r.l.msgDeadline = expiredDeadline()
	h, err := r.br.Peek(msgHeader)
	if err != nil {
		return 0, 0, false
	}
	t, n, err := r.parseHeader(h)
	if err != nil || msgHeader+n > r.br.Size() {
		return 0, 0, false
	}
	_, err = r.br.Peek(msgHeader + n)
	return t, n, err == nil
}

// msgWriter writes messages; nothing is sent before flush, except what does not fit the buffer. One
// goroutine owns it.
type msgWriter struct {
	l    *deadlineConn
	bw   *bufio.Writer
	sent int64
}

func newMsgWriter(l *deadlineConn, size int) *msgWriter {
	return &msgWriter{l: l, bw: bufio.NewWriterSize(l, size)}
}

func putHeader(b []byte, t msgType, payload int) {
	b[0] = byte(t)
	binary.LittleEndian.PutUint32(b[1:], uint32(payload))
}

// sendInPlace sends a message without copying it. The first msgHeader bytes of b are reserved for
// the header.
func (w *msgWriter) sendInPlace(t msgType, b []byte) error {
	putHeader(b, t, len(b)-msgHeader)
	if err := w.flush(); err != nil {
		return err
	}
	w.sent += int64(len(b))
	_, err := w.l.Write(b)
	return err
}

func (w *msgWriter) put(t msgType, payload []byte) error {
	var h [msgHeader]byte
	putHeader(h[:], t, len(payload))
	if _, err := w.bw.Write(h[:]); err != nil {
		return err
	}
	w.sent += int64(msgHeader + len(payload))
	_, err := w.bw.Write(payload)
	return err
}

func (w *msgWriter) flush() error { return w.bw.Flush() }

// send writes a JSON control message and flushes.
func (w *msgWriter) send(t msgType, v any) error {
	b, err := encodeJSON(v)
	if err != nil {
		return err
	}
	if err := w.put(t, b); err != nil {
		return err
	}
	return w.flush()
}

const (
	heartbeatSize = 32
	ackSize       = 33
)

// heartbeat is sent by the sender periodically, and when the committed LSN advances.
type heartbeat struct {
	Epoch     wal.Epoch
	Committed wal.LSN
	End       wal.LSN
	Wall      time.Time
}

func (h heartbeat) encode(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(h.Epoch))
	b = binary.LittleEndian.AppendUint64(b, uint64(h.Committed))
	b = binary.LittleEndian.AppendUint64(b, uint64(h.End))
	return binary.LittleEndian.AppendUint64(b, uint64(h.Wall.UnixNano()))
}

func decodeHeartbeat(b []byte) (heartbeat, error) {
	if len(b) != heartbeatSize {
		return heartbeat{}, fmt.Errorf("%w: heartbeat of %d bytes", ErrProtocol, len(b))
	}
	u := binary.LittleEndian.Uint64
	return heartbeat{wal.Epoch(u(b)), wal.LSN(u(b[8:])), wal.LSN(u(b[16:])), time.Unix(0, int64(u(b[24:])))}, nil
}

// ack is sent by the standby after each append, and for each heartbeat outside a batch.
type ack struct {
	Epoch   wal.Epoch
	Durable wal.LSN
	Applied wal.LSN
	Sync    uint64
	Voter   bool
}

func (a ack) encode(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(a.Epoch))
	b = binary.LittleEndian.AppendUint64(b, uint64(a.Durable))
	b = binary.LittleEndian.AppendUint64(b, uint64(a.Applied))
	b = binary.LittleEndian.AppendUint64(b, a.Sync)
	if a.Voter {
		return append(b, 1)
	}
	return append(b, 0)
}

func decodeAck(b []byte) (ack, error) {
	if len(b) != ackSize || b[32] > 1 {
		return ack{}, fmt.Errorf("%w: malformed ack of %d bytes", ErrProtocol, len(b))
	}
	u := binary.LittleEndian.Uint64
	return ack{wal.Epoch(u(b)), wal.LSN(u(b[8:])), wal.LSN(u(b[16:])), u(b[24:]), b[32] == 1}, nil
}
