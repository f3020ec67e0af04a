package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"repld/internal/base/largevalue"
)

// readAhead is how much of a segment is read at once.
const readAhead = 256 << 10

// fileWindow reads a file through a buffer, never beyond limit.
type fileWindow struct {
	f     io.ReaderAt
	limit int64 // offset at which reading stops
	off   int64 // file offset of buf[0]
	buf   []byte
}

// bytes returns the n bytes at off, or fewer at the limit or the end of the file. They are valid
// until the next call.
func (w *fileWindow) bytes(off int64, n int) ([]byte, error) {
	if n = int(max(0, min(int64(n), w.limit-off))); n == 0 {
		return nil, nil
	}
	if off >= w.off && off+int64(n) <= w.off+int64(len(w.buf)) {
		return w.buf[off-w.off:][:n], nil
	}
	want := int(min(int64(max(n, readAhead)), w.limit-off))
	if cap(w.buf) < want || cap(w.buf) > 4*max(want, readAhead) {
		w.buf = make([]byte, want)
	}
	got, err := w.f.ReadAt(w.buf[:want], off)
	w.off, w.buf = off, w.buf[:got]
	if got < n && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return w.buf[:min(n, got)], nil
}

// bytesWithReadahead is like bytes, but also returns any buffered bytes that follow.
func (w *fileWindow) bytesWithReadahead(off int64, n int) ([]byte, error) {
	b, err := w.bytes(off, n)
	if err != nil || len(b) == 0 {
		return nil, err
	}
	return w.buf[off-w.off:], nil
}

// invalidate discards the buffer. It is called when the file may have changed.
func (w *fileWindow) invalidate() { w.buf = w.buf[:0] }

// scanResult classifies the bytes at the offset where the next frame is expected.
type scanResult uint8

const (
	foundFrame scanResult = iota // a valid frame that continues the chain
	foundZero                    // zeros: the clean end
	foundShort                   // the file ends before a whole header
	foundBad                     // anything else
)

// peekedFrame is the result of walker.peek.
type peekedFrame struct {
	found       scanResult
	off         int64  // where the frame itself begins
	size        int64  // bytes from the walker's offset to the end of the frame
	head        Header // set for foundFrame, and for foundBad if headOK
	headOK      bool   // the header is valid and continues the chain; the payload may be bad
	valid       bool   // for foundBad: the frame is intact but belongs elsewhere
	joined      bool
	bytes       []byte // the frame; valid until the next peek
	why         string // foundBad: what is wrong
	unsupported error  // for foundBad: not corrupt, but of an unknown version or too large
}

// frameWalker follows the chain of frames through one segment.
type frameWalker struct {
	win      fileWindow
	maxFrame uint32
	off      int64    // where the next frame or join mark is expected
	pos      Position // end of the last frame
	begin    int64    // where the last write began
	prev     Position // end of the frame before the last write
}

func newFrameWalker(f io.ReaderAt, limit int64, off int64, pos Position, maxFrame uint32) *frameWalker {
	return &frameWalker{win: fileWindow{f: f, limit: limit}, maxFrame: maxFrame, off: off, pos: pos, begin: off, prev: pos}
}

// peek examines the next frame without advancing. It returns only I/O errors.
func (w *frameWalker) peek() (peekedFrame, error) {
	at, joined := w.off, false
	b, err := w.win.bytes(at, HeaderSize)
	if err != nil {
		return peekedFrame{}, err
	}
	if j, ok := decodeJoinMark(b); ok && j.next == w.pos.LSN+1 {
		at, joined = at+j.size, true
		if b, err = w.win.bytes(at, HeaderSize); err != nil {
			return peekedFrame{}, err
		}
	}
	s := peekedFrame{off: at, joined: joined}
	switch {
	case len(b) < HeaderSize:
		s.found, s.why = foundShort, fmt.Sprintf("the end of the file after %d bytes", len(b))
		return s, nil
	case !joined && allZero(b):
		s.found, s.why = foundZero, "zeros"
		return s, nil
	}
	return s, w.decodeFrame(&s, b)
}

// decodeFrame decodes and checks the frame whose header is b, and stores the result in s.
func (w *frameWalker) decodeFrame(s *peekedFrame, b []byte) error {
	s.found = foundBad
	h, err := DecodeHeader(b)
	if err == nil {
		err = h.checkLimit(w.maxFrame)
	}
	if err != nil {
		s.why = errorDetail(err)
		if errors.Is(err, ErrVersion) || errors.Is(err, ErrTooLarge) {
			s.unsupported = err // the header checksum is valid, so this is not corruption
		}
		return nil
	}
	s.head, s.size = h, s.off+h.Size()-w.off
	why := w.chainMismatch(h)
	s.headOK = why == ""
	if s.off+h.Size() > w.win.limit {
		s.why = fmt.Sprintf("a frame of %d bytes in a file of %d", h.Size(), w.win.limit)
		return nil
	}
	if s.bytes, err = w.win.bytes(s.off, int(h.Size())); err != nil {
		return err
	}
	if int64(len(s.bytes)) < h.Size() {
		s.why = fmt.Sprintf("a frame cut after %d of %d bytes", len(s.bytes), h.Size())
		return nil
	}
	hash := chainHash(h.Prev, s.bytes, s.bytes[HeaderSize:])
	s.valid = hash == h.Hash
	switch {
	case s.valid && s.headOK:
		s.found = foundFrame
	case s.headOK:
		s.why = fmt.Sprintf("a frame of LSN %d to %d with hash %v, not %v as in its header", h.First, h.Last(), hash, h.Hash)
	default:
		s.why = why
	}
	return nil
}

// chainMismatch describes why h does not continue the chain. It returns "" if it does.
func (w *frameWalker) chainMismatch(h Header) string {
	switch {
	case h.First != w.pos.LSN+1:
		return fmt.Sprintf("a frame of LSN %d to %d", h.First, h.Last())
	case h.Prev != w.pos.Hash:
		return fmt.Sprintf("a frame of LSN %d to %d that follows hash %v", h.First, h.Last(), h.Prev)
	case h.Epoch < w.pos.Epoch:
		return fmt.Sprintf("a frame of LSN %d to %d in epoch %d", h.First, h.Last(), h.Epoch)
	}
	return ""
}

// advance moves past a frame returned by peek.
func (w *frameWalker) advance(s peekedFrame) {
	if !s.joined {
		w.begin, w.prev = w.off, w.pos
	}
	w.off, w.pos = w.off+s.size, s.head.End()
}

// copyFrame returns a copy of the step's frame, with space for a terminator.
func (s peekedFrame) copyFrame(d *decoderPool) *Frame {
	n := len(s.bytes)
	padded := largevalue.Append(make([]byte, 0, n+HeaderSize), s.bytes)[:n+HeaderSize]
	return &Frame{Header: s.head, Bytes: padded[:n:n], padded: padded, dec: d, checked: true}
}

func allZero(b []byte) bool {
	var zeros [4096]byte
	for len(b) > len(zeros) {
		if !bytes.Equal(b[:len(zeros)], zeros[:]) {
			return false
		}
		b = b[len(zeros):]
	}
	return bytes.Equal(b, zeros[:len(b)])
}
