package wal

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"repld/internal/base/largevalue"
)

// Frame holds one or more records that are compressed and checksummed together. It has the same
// bytes on disk, on the wire and in the archive. A Frame is immutable and may be shared between
// goroutines; pass it by pointer.
type Frame struct {
	Header
	Bytes []byte // header and stored payload; never modified

	padded  []byte       // Bytes followed by a zero terminator in the same array, or nil
	dec     *decoderPool // pool of the log that the frame came from; may be nil
	checked bool         // the hash was verified or computed by this package
}

// FrameOptions holds the header fields for EncodeFrame.
type FrameOptions struct {
	Epoch     Epoch
	Codec     Codec // default CodecS2
	Committed LSN
	Time      time.Time
}

// EncodeFrame builds the frame that follows prev. It is meant for tools and tests; a Writer builds
// its own frames. It ignores the records' LSN fields and numbers them from prev.LSN+1.
func EncodeFrame(prev Position, o FrameOptions, records []Record) (*Frame, error) {
	if o.Codec == 0 {
		o.Codec = CodecS2
	}
	comp, err := newCompressor(o.Codec)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, HeaderSize)
	for _, r := range records {
		buf = appendRecord(buf, r.Kind, r.Payload)
	}
	if n := len(buf) - HeaderSize; n > MaxFrameBytes {
		return nil, fmt.Errorf("%w: %d bytes of records: want at most %d", ErrTooLarge, n, MaxFrameBytes)
	}
	h := Header{Count: uint32(len(records)), Epoch: o.Epoch, First: prev.LSN + 1, Committed: o.Committed, Time: o.Time, Prev: prev.Hash}
	f, _ := buildFrame(h, buf, comp)
	if err := f.validate(); err != nil {
		return nil, err
	}
	return f, nil
}

// appendRecord appends the encoding of one record to b.
func appendRecord(b []byte, kind Kind, payload ...[]byte) []byte {
	n := Parts(payload).Len()
	b = binary.AppendUvarint(append(b, byte(kind)), uint64(n))
	b = largevalue.Grow(b, n)
	for _, part := range payload {
		b = largevalue.Append(b, part)
	}
	return b
}

// recordSize returns an upper bound on the encoded size of a record.
func recordSize(payload []byte) int { return 1 + binary.MaxVarintLen32 + len(payload) }

// buildFrame builds a frame from buf, which holds HeaderSize reserved bytes followed by the raw
// payload. If the payload is stored uncompressed, the frame takes ownership of buf to avoid a copy,
// and kept is true.
func buildFrame(h Header, buf []byte, c *compressor) (f *Frame, kept bool) {
	raw := buf[HeaderSize:]
	if h.Time.IsZero() {
		h.Time = time.Unix(0, 0)
	}
	h.Time = time.Unix(0, h.Time.UnixNano()) // as a decoder will see it
	padded := c.compress(raw)
	h.Codec = c.codec
	if kept = padded == nil; kept {
		h.Codec, padded = CodecNone, buf
	}
	n := len(padded)
	h.Raw, h.Stored = uint32(len(raw)), uint32(n-HeaderSize)
	padded = append(padded, make([]byte, HeaderSize)...)
	h.encode(padded)
	h.Hash = chainHash(h.Prev, padded, padded[HeaderSize:n])
	binary.LittleEndian.PutUint64(padded[offHash:], uint64(h.Hash))
	return &Frame{Header: h, Bytes: padded[:n:n], padded: padded, checked: true}, kept
}

// DecodeFrame decodes a single frame. It checks the stored and raw sizes against limit (in bytes)
// and then verifies the hash. The frame aliases b. Errors wrap ErrCorrupt, ErrVersion or
// ErrTooLarge.
func DecodeFrame(b []byte, limit uint32) (*Frame, error) {
	h, err := DecodeHeader(b)
	if err != nil {
		return nil, err
	}
	if err := h.checkLimit(limit); err != nil {
		return nil, err
	}
	if int64(len(b)) != h.Size() {
		return nil, fmt.Errorf("%w: frame at LSN %d has %d bytes: want %d", ErrCorrupt, h.First, len(b), h.Size())
	}
	if got := chainHash(h.Prev, b, b[HeaderSize:]); got != h.Hash {
		return nil, fmt.Errorf("%w: frame at LSN %d has hash %v: want %v", ErrCorrupt, h.First, got, h.Hash)
	}
	return &Frame{Header: h, Bytes: b[:len(b):len(b)], checked: true}, nil
}

// DecodePadded is like DecodeFrame, but takes ownership of b, whose array must have HeaderSize
// zeros after len(b). The frame can then be written to the log without a copy.
func DecodePadded(b []byte, limit uint32) (*Frame, error) {
	f, err := DecodeFrame(b, limit)
	if err == nil {
		f.padded = b[:len(b)+HeaderSize]
	}
	return f, err
}

// readChunk limits how much ReadFrame allocates before any of the payload has arrived.
const readChunk = 1 << 20

// ReadFrame reads one frame from a stream. Sizes are checked before anything is allocated, and
// memory grows with the bytes that arrive. io.EOF means the stream ended between frames,
// io.ErrUnexpectedEOF inside one.
func ReadFrame(r io.Reader, limit uint32) (*Frame, error) {
	head := make([]byte, HeaderSize)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	h, err := DecodeHeader(head)
	if err != nil {
		return nil, err
	}
	if err := h.checkLimit(limit); err != nil {
		return nil, err
	}
	b, err := readGrowing(r, head, int(h.Stored))
	if err != nil {
		return nil, err
	}
	n := int(h.Size())
	f, err := DecodeFrame(b[:n:n], limit)
	if err != nil {
		return nil, err
	}
	f.padded = b
	return f, nil
}

// readGrowing returns head, followed by n bytes read from r and a zero terminator. The buffer grows
// as data arrives.
func readGrowing(r io.Reader, head []byte, n int) ([]byte, error) {
	b := make([]byte, min(len(head)+n+HeaderSize, len(head)+readChunk))
	got := copy(b, head)
	total := len(head) + n
	for got < total {
		if got == len(b) {
			b = append(b, make([]byte, min(len(b), total+HeaderSize-len(b)))...)
		}
		end := min(len(b), total)
		if _, err := io.ReadFull(r, b[got:end]); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		got = end
	}
	if pad := total + HeaderSize - len(b); pad > 0 {
		b = append(b, make([]byte, pad)...)
	}
	return b, nil
}

// Payload returns the raw payload. It decompresses on every call instead of caching, because most
// frames are applied once but stay in memory longer. Errors wrap ErrCorrupt.
func (f *Frame) Payload() ([]byte, error) {
	if f.Codec == CodecNone {
		return f.Bytes[HeaderSize:], nil
	}
	return decompress(f.Header, f.Bytes[HeaderSize:], f.dec, nil)
}

// Each calls fn for each record in LSN order and stops at the first error. Payloads alias the
// frame's memory and may be retained. An error from fn is returned unchanged; other errors wrap
// ErrCorrupt.
func (f *Frame) Each(fn func(Record) error) error {
	b, err := f.Payload()
	if err != nil {
		return err
	}
	return f.eachRecord(b, fn)
}

// EachIn is like Each, but decompresses into the reusable buffer *buf, which grows as needed. fn
// must not retain the payloads.
func (f *Frame) EachIn(buf *[]byte, fn func(Record) error) error {
	if f.Codec == CodecNone {
		return f.Each(fn)
	}
	b, err := decompress(f.Header, f.Bytes[HeaderSize:], f.dec, *buf)
	if err != nil {
		return err
	}
	*buf = b
	return f.eachRecord(b, fn)
}

func (f *Frame) eachRecord(b []byte, fn func(Record) error) error {
	for i := range LSN(f.Count) {
		if len(b) < minRecord {
			return fmt.Errorf("%w: frame at LSN %d ends after %d of %d records", ErrCorrupt, f.First, i, f.Count)
		}
		n, w := binary.Uvarint(b[1:])
		if w <= 0 || n > uint64(len(b)-1-w) {
			return fmt.Errorf("%w: record %d has length %d: want at most %d", ErrCorrupt, f.First+i, n, len(b)-1-max(w, 0))
		}
		end := 1 + w + int(n)
		if err := fn(Record{LSN: f.First + i, Kind: Kind(b[0]), Payload: b[1+w : end : end]}); err != nil {
			return err
		}
		b = b[end:]
	}
	if len(b) != 0 {
		return fmt.Errorf("%w: frame at LSN %d has %d extra bytes after its %d records", ErrCorrupt, f.First, len(b), f.Count)
	}
	return nil
}

// memoryBytes returns the approximate memory usage of the frame.
func (f *Frame) memoryBytes() int64 { return int64(cap(f.Bytes)) + 256 }

// check enforces limit, and verifies the frame unless this package built or decoded it.
func (f *Frame) check(limit uint32) error {
	if f.checked {
		return f.checkLimit(limit)
	}
	d, err := DecodeFrame(f.Bytes, limit)
	if err == nil && (d.Hash != f.Hash || d.First != f.First || d.Count != f.Count) {
		err = fmt.Errorf("%w: header fields of the frame at LSN %d do not match its encoded bytes", ErrCorrupt, f.First)
	}
	return err
}
