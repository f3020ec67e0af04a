package resp

import (
	"bytes"
	"fmt"

	"repld/internal/base/chunkpool"
	"repld/internal/base/largevalue"
	"repld/internal/base/writelimit"
)

// ProtocolError reports a malformed request after which parsing cannot continue. Its text is sent
// to the client, prefixed with "-ERR ", before the connection is closed.
type ProtocolError struct {
	Text string
}

// Error returns the same text as Redis.
func (e *ProtocolError) Error() string { return "Protocol error: " + e.Text }

const (
	initialBufferSize = 4 << 10 // buffer size of an idle connection
	// Size reached when reads keep filling the buffer; much larger buffers are freed.
	readBuffer    = 64 << 10
	maxKeptBuffer = 2 * readBuffer
	idleArgs      = 128 // arguments that an idle connection keeps memory for
)

// argSpan locates an argument of the request in progress. The offsets are relative to the start of
// the request, so the buffer may move.
type argSpan struct{ from, to uint32 }

// Reader turns bytes into commands. It is used by one goroutine at a time.
type Reader struct {
	limits Limits
	authed bool
	err    error

	buf      []byte
	start    int // of the request in progress
	pos      int // first byte that is not parsed
	scan     int // where the search for a line ending resumes
	readSize int // free space to offer to the next read

	argsLeft int  // arguments still to come in the request in progress; 0: none in progress
	bulk     int  // length of the argument being received; -1: its length line is still to come
	skipping bool // see SkipRequest; bulk is then what remains of the argument
	spans    []argSpan
	args     [][]byte // arguments of the batch
}

// NewReader returns a Reader. The limits for unauthenticated clients apply until SetAuthenticated
// is called.
func NewReader(l Limits) *Reader {
	l.EnsureDefaults()
	return &Reader{limits: l, bulk: -1, readSize: initialBufferSize}
}

// SetAuthenticated sets whether the limits for authenticated clients apply to requests that are not
// yet parsed.
func (r *Reader) SetAuthenticated(ok bool) { r.authed = ok }

// Authenticated returns the value of the last [Reader.SetAuthenticated].
func (r *Reader) Authenticated() bool { return r.authed }

// Buffered is the number of bytes held that Next has not yet returned as commands.
func (r *Reader) Buffered() int { return len(r.buf) - r.start }

// Cap returns the size of the buffer.
func (r *Reader) Cap() int { return cap(r.buf) }

// Sizes of an element of spans and of args.
const (
	spanBytes = 8
	argBytes  = 24
)

// Memory returns the bytes that the Reader holds.
func (r *Reader) Memory() int { return cap(r.buf) + cap(r.spans)*spanBytes + cap(r.args)*argBytes }

// MemoryForRequest estimates the bytes that the Reader needs to receive the incomplete request up
// to the end of its current argument. That is twice their size, because a growing buffer is copied.
func (r *Reader) MemoryForRequest() int {
	size := r.Buffered()
	if r.argsLeft > 0 {
		size = max(size, r.pos-r.start+r.bulk) + len(r.spans)*(spanBytes+argBytes)
	}
	return 2 * size
}

// CanSkipRequest reports whether an array of arguments is being received. Only such a request can
// be longer than [Limits.MaxInline].
func (r *Reader) CanSkipRequest() bool { return r.argsLeft > 0 && !r.skipping }

// PartialName returns the first 64 bytes of the command name of an incomplete request, or "" if it
// has not arrived.
func (r *Reader) PartialName() string {
	if r.argsLeft == 0 || len(r.spans) == 0 {
		return ""
	}
	name := r.buf[r.start:][r.spans[0].from:r.spans[0].to]
	return string(name[:min(len(name), 64)])
}

// SkipRequest drops the incomplete request, and its remaining bytes as they arrive. Call it after
// Next has returned nil.
func (r *Reader) SkipRequest() {
	r.skipping = true
	r.spans = nil
	r.skipArgs()
}

// skipArgs drops what has arrived of a skipped request, and reports whether that was all of it.
func (r *Reader) skipArgs() bool {
	for r.start = r.pos; r.argsLeft > 0; r.start = r.pos {
		if r.bulk < 0 && !r.parseBulkHeader() {
			return false
		}
		n := min(r.bulk, len(r.buf)-r.pos)
		r.pos += n
		r.bulk -= n
		if r.pos+2 > len(r.buf) {
			r.start = r.pos
			return false
		}
		r.pos, r.bulk = r.pos+2, -1
		r.argsLeft--
	}
	r.skipping = false
	return true
}

// HasPartialRequest reports whether an incomplete request is buffered. Call it after Next has
// returned nil.
func (r *Reader) HasPartialRequest() bool { return len(r.buf) > r.start || r.skipping }

// Space returns free buffer space to read into; call Advance after the read. It releases the
// commands returned by Next, so the caller must be finished with them.
func (r *Reader) Space() []byte {
	r.Release()
	free := cap(r.buf) - len(r.buf)
	if free < min(r.readSize, r.missingArgBytes()) || free == 0 {
		r.grow()
	}
	return r.buf[len(r.buf):cap(r.buf)]
}

// missingArgBytes returns how many bytes the argument in progress still needs, which bounds the
// space worth offering. The result is at least initialBufferSize, because a smaller read is no
// cheaper.
func (r *Reader) missingArgBytes() int {
	if r.argsLeft == 0 || r.bulk < 0 {
		return r.readSize
	}
	return max(r.bulk+2-(len(r.buf)-r.pos), initialBufferSize)
}

// grow enlarges the buffer by about as much as has been received. It allocates no more, because the
// bytes that a request declares may never arrive. It allocates no less, because a large request
// would then be copied repeatedly. The exception is the last argument, where the end of the request
// is known.
func (r *Reader) grow() {
	extra := len(r.buf)
	if r.argsLeft == 1 {
		extra = min(extra, r.missingArgBytes())
	}
	extra = max(r.readSize, extra)
	r.resize(len(r.buf) + extra)
}

// resize moves the input to a buffer of at least size bytes, or to none if size is 0. All commands
// must have been released.
func (r *Reader) resize(size int) {
	old := r.buf
	switch {
	case size == 0:
		r.buf = nil
	case size <= maxKeptBuffer:
		r.buf = append(chunkpool.Get(size), old...)
	default:
		r.buf = largevalue.Append(make([]byte, 0, size), old)
	}
	clear(r.args[:cap(r.args)]) // they point into old
	if cap(old) <= maxKeptBuffer {
		chunkpool.Put(old)
	}
}

// Advance records that n bytes were read into the memory that Space returned.
func (r *Reader) Advance(n int) {
	if n == cap(r.buf)-len(r.buf) && r.authed {
		r.readSize = min(r.readSize*2, readBuffer)
	}
	r.buf = r.buf[:len(r.buf)+n]
}

// Feed copies bytes in; like Space it releases the commands that were returned.
func (r *Reader) Feed(p []byte) {
	for len(p) > 0 {
		n := copy(r.Space(), p)
		r.Advance(n)
		p = p[n:]
	}
}

// Release invalidates the commands returned so far, so that their memory can be reused.
func (r *Reader) Release() {
	if cap(r.args) > 4096 {
		r.args = nil
	}
	r.args = r.args[:0]
	if r.start == 0 {
		return
	}
	n := copy(r.buf, r.buf[r.start:])
	r.buf = r.buf[:n]
	r.pos -= r.start
	r.scan -= r.start
	r.start = 0
	if r.Oversized() {
		r.resize(len(r.buf))
		r.args, r.readSize = nil, initialBufferSize
	}
}

// Oversized reports whether [Reader.Release] would free the buffer.
func (r *Reader) Oversized() bool { return cap(r.buf) > maxKeptBuffer && r.Buffered() <= cap(r.buf)/16 }

// HasGrown reports whether the Reader holds more memory than small requests need.
func (r *Reader) HasGrown() bool {
	return cap(r.buf) > 2*initialBufferSize || cap(r.args) > idleArgs
}

// Shrink is like [Reader.Release], but frees all memory that the remaining input does not need.
func (r *Reader) Shrink() {
	r.Release()
	r.args, r.readSize = nil, initialBufferSize
	if r.argsLeft == 0 {
		r.spans = nil
	}
	if len(r.buf) <= cap(r.buf)/4 {
		r.resize(len(r.buf))
	}
}

// Next returns the next complete command, which has at least one element, its name. It returns nil
// if more bytes are needed, and a *ProtocolError if the stream is malformed. The arguments are
// valid until Release, Space or Feed. They may be modified in place but not extended.
func (r *Reader) Next() ([][]byte, error) {
	for r.err == nil && r.pos < len(r.buf) {
		if r.skipping {
			if !r.skipArgs() {
				break
			}
			continue
		}
		if r.argsLeft > 0 {
			return r.parseMultibulk()
		}
		var (
			args [][]byte
			more bool
		)
		if r.buf[r.pos] == '*' {
			more = !r.parseArrayHeader()
		} else {
			args, more = r.parseInline()
		}
		if args != nil {
			return args, nil
		}
		if more {
			break
		}
	}
	return nil, r.err
}

func (r *Reader) fail(format string, args ...any) {
	r.err = &ProtocolError{Text: fmt.Sprintf(format, args...)}
}

// findLineEnd returns the index of the '\r' that ends a length line. One more byte must have
// arrived. As in Redis, that byte is assumed to be '\n' and is not checked.
func (r *Reader) findLineEnd(what string) (end int, ok bool) {
	from := max(r.scan, r.pos)
	i := bytes.IndexByte(r.buf[from:], '\r')
	if i < 0 {
		r.scan = len(r.buf)
		if len(r.buf)-r.pos > r.maxLine() {
			r.fail("too big %s count string", what)
		}
		return 0, false
	}
	r.scan = from + i
	if r.scan-r.pos > r.maxLine() {
		r.fail("too big %s count string", what)
		return 0, false
	}
	return r.scan, r.scan+1 < len(r.buf)
}

// parseArrayHeader parses "*<n>\r\n". It returns false if the line is incomplete or invalid. A
// header with a count below 1 is skipped.
func (r *Reader) parseArrayHeader() bool {
	end, ok := r.findLineEnd("mbulk")
	if !ok {
		return false
	}
	n, ok := ParseInt(r.buf[r.pos+1 : end])
	switch {
	case !ok || n > int64(r.limits.MaxArgs):
		r.fail("invalid multibulk length")
		if ok {
			r.err = writelimit.Arguments.Mark(r.err)
		}
		return false
	case !r.authed && n > int64(r.limits.AuthArgs):
		r.fail("unauthenticated multibulk length")
		return false
	}
	r.pos = end + 2
	if n <= 0 {
		r.start = r.pos
		return true
	}
	r.argsLeft, r.bulk, r.spans = int(n), -1, r.spans[:0]
	return true
}

// parseMultibulk parses the arguments of the request in progress that have arrived so far.
func (r *Reader) parseMultibulk() ([][]byte, error) {
	for r.argsLeft > 0 {
		if r.bulk < 0 && !r.parseBulkHeader() {
			return nil, r.err
		}
		end := r.pos + r.bulk
		if end+2 > len(r.buf) {
			return nil, nil
		}
		r.spans = append(r.spans, argSpan{uint32(r.pos - r.start), uint32(end - r.start)})
		r.pos, r.bulk = end+2, -1
		r.argsLeft--
	}
	first := len(r.args)
	request := r.buf[r.start:r.pos]
	for _, s := range r.spans {
		r.args = append(r.args, request[s.from:s.to:s.to])
	}
	if cap(r.spans) > 4096 {
		r.spans = nil
	}
	r.start = r.pos
	return r.args[first:len(r.args):len(r.args)], nil
}

// parseBulkHeader parses "$<length>\r\n". It returns false if the line is incomplete or invalid.
func (r *Reader) parseBulkHeader() bool {
	if r.pos == len(r.buf) {
		return false
	}
	end, ok := r.findLineEnd("bulk")
	if !ok {
		return false
	}
	if c := r.buf[r.pos]; c != '$' {
		r.fail("expected '$', got '%c'", printable(c))
		return false
	}
	n, ok := ParseInt(r.buf[r.pos+1 : end])
	switch {
	case !ok || n < 0 || n > int64(r.limits.MaxBulk):
		r.fail("invalid bulk length")
		if ok && n > 0 {
			r.err = writelimit.ArgumentBytes.Mark(r.err)
		}
		return false
	case !r.authed && n > int64(r.limits.AuthBulk):
		r.fail("unauthenticated bulk length")
		return false
	case int64(end+2-r.start)+n > int64(r.limits.MaxRequest):
		r.fail("too big request")
		r.err = writelimit.RecordBytes.Mark(r.err)
		return false
	case !r.authed && int64(end+2-r.start)+n > int64(r.limits.AuthRequest):
		r.fail("too big unauthenticated request")
		return false
	}
	r.pos, r.bulk = end+2, int(n)
	return true
}

// printable keeps a line end out of an error reply.
func printable(c byte) byte {
	if c == '\r' || c == '\n' {
		return ' '
	}
	return c
}

// maxLine returns the maximum length of an inline request or a length line.
func (r *Reader) maxLine() int {
	if r.authed {
		return r.limits.MaxInline
	}
	return min(r.limits.MaxInline, r.limits.AuthRequest)
}
