package resp

import (
	"slices"
	"strconv"
	"strings"

	"repld/internal/base/chunkpool"
	"repld/internal/base/largevalue"
)

// Writer encodes replies into a growing buffer. It is used by one goroutine at a time.
//
// If a reply exceeds the limit, the rest of it is dropped and Overflow returns true. The caller
// must then remove the partial reply with Truncate.
type Writer struct {
	buf      []byte
	begin    int // offset of the current reply
	limit    int // maximum length of one reply
	proto    int
	overflow bool
	exposed  bool // a caller may hold a slice of buf
	gate     Gate
}

// Gate reports whether replies may take so many bytes of memory. If not, the reply overflows.
type Gate func(bytes int) bool

// SetGate makes the Writer ask g before it allocates, and use pooled buffers. g may be nil.
func (w *Writer) SetGate(g Gate) { w.gate = g }

// Gate returns the value of the last [Writer.SetGate].
func (w *Writer) Gate() Gate { return w.gate }

// SetOverflow drops the rest of the reply, as if it had exceeded the limit.
func (w *Writer) SetOverflow() { w.overflow = true }

// NewWriter returns a RESP2 Writer for replies of at most limit bytes.
func NewWriter(limit int) *Writer { return &Writer{limit: limit, proto: 2} }

// SetProto chooses the protocol version, 2 or 3, for the replies that follow.
func (w *Writer) SetProto(v int) { w.proto = v }

// Proto returns the protocol version, 2 or 3.
func (w *Writer) Proto() int { return w.proto }

// Len returns the number of buffered bytes.
func (w *Writer) Len() int { return len(w.buf) }

// Cap returns the size of the buffer.
func (w *Writer) Cap() int { return cap(w.buf) }

// Bytes returns the buffered bytes, which are valid until the next call.
func (w *Writer) Bytes() []byte {
	w.exposed = true
	return w.buf
}

// HasErrorAt reports whether an error reply begins at the given offset.
func (w *Writer) HasErrorAt(offset int) bool { return offset < len(w.buf) && w.buf[offset] == '-' }

// AvailableBuffer returns an empty slice with the unused capacity, as that of [bytes.Buffer] does.
// It can be filled and passed to [Writer.Raw], if nothing else is written meanwhile.
func (w *Writer) AvailableBuffer() []byte { return w.Bytes()[len(w.buf):] }

// Truncate drops all but the first n bytes.
func (w *Writer) Truncate(n int) {
	w.buf = w.buf[:n]
	w.begin, w.overflow = min(w.begin, n), false
}

// BeginReply marks the start of a new reply and returns its offset.
func (w *Writer) BeginReply() int {
	w.begin = len(w.buf)
	return w.begin
}

// Limit returns the maximum length of a reply.
func (w *Writer) Limit() int { return w.limit }

// SetLimit changes the limit for the replies that follow.
func (w *Writer) SetLimit(limit int) { w.limit = limit }

// Grow reserves capacity for n more bytes.
func (w *Writer) Grow(n int) {
	if w.gate == nil || len(w.buf)+n <= cap(w.buf) {
		w.buf = largevalue.Grow(w.buf, n)
		return
	}
	size := w.GrowCost(n)
	if !w.gate(cap(w.buf) + size) {
		w.overflow = true
		return
	}
	old := w.buf
	if w.exposed { // the caller may be copying from it
		w.buf = largevalue.Append(chunkpool.Get(size), old)
	} else {
		w.buf = largevalue.Move(chunkpool.Get(size), old)
		chunkpool.Put(old)
	}
	w.exposed = false
}

// GrowCost returns the bytes that [Writer.Grow] allocates for n if the Writer has a gate.
func (w *Writer) GrowCost(n int) int {
	if len(w.buf)+n <= cap(w.buf) {
		return 0
	}
	size := len(w.buf) + max(n, w.growth())
	if size > chunkpool.MaxSize {
		size += largeSlack
	}
	return chunkpool.Size(size)
}

// growth returns the least number of bytes by which a full buffer grows. The steps of a long reply
// end exactly at its limit, so that the last two buffers are not both about that large.
func (w *Writer) growth() int {
	reply := len(w.buf) - w.begin
	if reply < max(largevalue.Threshold, w.begin) {
		return len(w.buf) / 2
	}
	size := w.limit
	for size/3*2 > reply+reply/8 {
		size = size / 3 * 2
	}
	return size - reply
}

// largeSlack keeps a few small replies behind a large one from copying it.
const largeSlack = 16 << 10

// Overflow reports whether something was dropped because the limit was reached.
func (w *Writer) Overflow() bool { return w.overflow }

// Reset empties the buffer, and frees it if its capacity exceeds keep.
func (w *Writer) Reset(keep int) {
	if cap(w.buf) > keep {
		if w.gate != nil {
			chunkpool.Put(w.buf)
		}
		w.buf = nil
	}
	w.buf, w.begin = w.buf[:0], 0
	w.exposed = false
}

// Shrink frees the unused capacity if that exceeds both keep and the length.
func (w *Writer) Shrink(keep int) {
	if cap(w.buf)-len(w.buf) > max(keep, len(w.buf)) {
		w.buf = largevalue.Append(nil, w.buf)
	}
}

// Take returns the buffered bytes and transfers their ownership to the caller.
func (w *Writer) Take() []byte {
	b := w.buf
	w.buf, w.begin = nil, 0
	return b
}

// fits reports whether n more bytes fit in the current reply, and records an overflow if not.
func (w *Writer) fits(n int) bool {
	if w.overflow || len(w.buf)-w.begin+n > w.limit {
		w.overflow = true
		return false
	}
	if len(w.buf)+n > cap(w.buf) && w.gate != nil {
		w.Grow(n)
	}
	return !w.overflow
}

const maxLineOverhead = 32 // more than any type byte, number and line end

func (w *Writer) writeIntLine(kind byte, n int64) {
	if !w.fits(maxLineOverhead) {
		return
	}
	w.appendIntLine(kind, n)
}

// appendIntLine formats short numbers itself, because each element of a reply begins with one.
func (w *Writer) appendIntLine(kind byte, n int64) {
	switch u := uint64(n); {
	case u < 10:
		w.buf = append(w.buf, kind, '0'+byte(u), '\r', '\n')
	case u < 100:
		w.buf = append(w.buf, kind, '0'+byte(u/10), '0'+byte(u%10), '\r', '\n')
	case u < 1000:
		w.buf = append(w.buf, kind, '0'+byte(u/100), '0'+byte(u/10%10), '0'+byte(u%10), '\r', '\n')
	default:
		w.buf = append(strconv.AppendInt(append(w.buf, kind), n, 10), '\r', '\n')
	}
}

func (w *Writer) line(kind byte, s string) {
	if !w.fits(len(s) + maxLineOverhead) {
		return
	}
	w.buf = append(w.buf, kind)
	w.buf = append(w.buf, s...)
	w.buf = append(w.buf, '\r', '\n')
}

// Raw appends encoded replies as they are.
func (w *Writer) Raw(b []byte) {
	if w.fits(len(b)) {
		w.buf = largevalue.Append(w.buf, b)
	}
}

// Simple writes a status reply such as OK; s has no line end.
func (w *Writer) Simple(s string) { w.line('+', s) }

// OK writes the status OK.
func (w *Writer) OK() {
	if w.fits(5) {
		w.buf = append(w.buf, "+OK\r\n"...)
	}
}

// maxUngatedError is the length up to which an error does not ask the [Gate]. A command that has
// failed, such as a killed script, must not run again because its error had to wait for memory.
const maxUngatedError = 1 << 10

// IsUngatedError reports whether reply is an error that is too short to wait for memory.
func IsUngatedError(reply []byte) bool {
	return len(reply) > 0 && reply[0] == '-' && len(reply) <= maxUngatedError+len("-\r\n")
}

// Error writes an error reply; s begins with its code. Line ends around it are dropped, those
// inside become spaces.
func (w *Writer) Error(s string) {
	s = strings.Trim(s, "\r\n")
	at := len(w.buf)
	if len(s) <= maxUngatedError {
		w.buf = largevalue.Grow(w.buf, len(s)+maxLineOverhead)
	}
	w.line('-', s)
	if w.overflow {
		return
	}
	for i := at; i < len(w.buf)-2; i++ {
		if c := w.buf[i]; c == '\r' || c == '\n' {
			w.buf[i] = ' '
		}
	}
}

// Int writes an integer.
func (w *Writer) Int(n int64) { w.writeIntLine(':', n) }

// Bulk writes a bulk string.
func (w *Writer) Bulk(b []byte) {
	if !w.fits(len(b) + maxLineOverhead) {
		return
	}
	w.appendIntLine('$', int64(len(b)))
	if len(b) < largevalue.Threshold { // saves a call
		w.buf = append(w.buf, b...)
	} else {
		w.buf = largevalue.Append(w.buf, b)
	}
	w.buf = append(w.buf, '\r', '\n')
}

// BulkHead writes the header of a bulk string of n bytes. The caller writes the bytes and the line
// ending with Raw.
func (w *Writer) BulkHead(n int) { w.writeIntLine('$', int64(n)) }

// BulkString writes s as a bulk string.
func (w *Writer) BulkString(s string) {
	if !w.fits(len(s) + maxLineOverhead) {
		return
	}
	w.appendIntLine('$', int64(len(s)))
	w.buf = append(w.buf, s...)
	w.buf = append(w.buf, '\r', '\n')
}

// BulkInt writes an integer as a string.
func (w *Writer) BulkInt(n int64) {
	var b [20]byte
	w.Bulk(strconv.AppendInt(b[:0], n, 10))
}

// Null writes a null bulk string.
func (w *Writer) Null() {
	if w.proto == 3 {
		w.line('_', "")
		return
	}
	w.writeIntLine('$', -1)
}

// NullArray writes a null array.
func (w *Writer) NullArray() {
	if w.proto == 3 {
		w.line('_', "")
		return
	}
	w.writeIntLine('*', -1)
}

// Array begins an array of n replies.
func (w *Writer) Array(n int) { w.writeIntLine('*', int64(n)) }

// Map begins a map of n pairs: key, value, key, value … In RESP2 it is an array of 2n replies.
func (w *Writer) Map(n int) { w.writeAggregateHeader('%', n, 2*n) }

// Set begins a set of n replies. In RESP2 it is an array.
func (w *Writer) Set(n int) { w.writeAggregateHeader('~', n, n) }

// Push begins an out-of-band message of n replies. In RESP2 it is an array.
func (w *Writer) Push(n int) { w.writeAggregateHeader('>', n, n) }

func (w *Writer) writeAggregateHeader(kind byte, n, flat int) {
	if w.proto == 3 {
		w.writeIntLine(kind, int64(n))
		return
	}
	w.writeIntLine('*', int64(flat))
}

// Bool writes a boolean. In RESP2 it is 1 or 0.
func (w *Writer) Bool(v bool) {
	switch {
	case w.proto == 3 && v:
		w.line('#', "t")
	case w.proto == 3:
		w.line('#', "f")
	case v:
		w.Int(1)
	default:
		w.Int(0)
	}
}

// Double writes a floating-point number with 17 significant digits, enough to round-trip any value.
// In RESP2 it is a string.
func (w *Writer) Double(v float64, as Version) {
	var scratch [40]byte
	w.DoubleText(AppendDouble(scratch[:0], v, as))
}

// DoubleText is like Double for a number that is already formatted.
func (w *Writer) DoubleText(text []byte) {
	if w.proto == 3 {
		w.line(',', string(text))
	} else {
		w.Bulk(text)
	}
}

// BigNumber writes an integer of any size. In RESP2 it is a string.
func (w *Writer) BigNumber(digits string) {
	if w.proto != 3 {
		w.BulkString(digits)
		return
	}
	w.line('(', digits)
}

// Attributes begins a map of n attributes that describe the next reply. It is valid only in RESP3.
func (w *Writer) Attributes(n int) { w.writeIntLine('|', int64(n)) }

// Verbatim writes a verbatim string with a three-letter format, "txt" or "mkd". In RESP2 it is a
// bulk string.
func (w *Writer) Verbatim(format, s string) {
	if w.proto != 3 {
		w.BulkString(s)
		return
	}
	if !w.fits(len(s) + maxLineOverhead) {
		return
	}
	w.writeIntLine('=', int64(len(s)+4))
	w.buf = append(w.buf, format[:3]...)
	w.buf = append(w.buf, ':')
	w.buf = append(w.buf, s...)
	w.buf = append(w.buf, '\r', '\n')
}

// InsertArray inserts the header of an array of n elements at offset at. Use it when the count is
// known only after the elements have been written.
func (w *Writer) InsertArray(at, n int) {
	var head [maxLineOverhead]byte
	w.insert(at, arrayHeader(head[:0], n))
}

// InsertScan turns the n strings written from offset at into a SCAN reply.
func (w *Writer) InsertScan(at int, cursor uint64, n int) {
	var digits [20]byte
	d := strconv.AppendUint(digits[:0], cursor, 10)
	var a [3 * maxLineOverhead]byte
	head := append(arrayHeader(a[:0], 2), '$')
	head = strconv.AppendInt(head, int64(len(d)), 10)
	head = append(append(append(head, '\r', '\n'), d...), '\r', '\n')
	w.insert(at, arrayHeader(head, n))
}

func arrayHeader(b []byte, n int) []byte {
	b = strconv.AppendInt(append(b, '*'), int64(n), 10)
	return append(b, '\r', '\n')
}

func (w *Writer) insert(at int, head []byte) {
	if w.fits(len(head)) {
		w.buf = slices.Insert(w.buf, at, head...)
	}
}

// InsertMap is like InsertArray for a map of n pairs. In RESP2 it inserts an array header, and the
// caller writes each pair as an array.
func (w *Writer) InsertMap(at, n int) {
	var a [maxLineOverhead]byte
	head := arrayHeader(a[:0], n)
	if w.proto == 3 {
		head[0] = '%'
	}
	w.insert(at, head)
}

// InsertSet is InsertArray for a set.
func (w *Writer) InsertSet(at, n int) {
	var a [maxLineOverhead]byte
	head := arrayHeader(a[:0], n)
	if w.proto == 3 {
		head[0] = '~'
	}
	w.insert(at, head)
}
