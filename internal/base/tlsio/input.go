package tlsio

import (
	"bytes"
	"crypto/tls"
	"reflect"
	"runtime"
	"strings"
	"sync"
)

// reviewedGo is the release of Go whose crypto/tls is known to refer to its input only through the
// fields in [input]. Review how it reads records before you change it.
const reviewedGo = "go1.27"

// inputChunk is more than twice as long as a record, so a bytes.Buffer never outgrows it.
type inputChunk [40 << 10]byte

var inputChunks = sync.Pool{New: func() any { return new(inputChunk) }}

// input frees the input buffers of a tls.Conn. crypto/tls never shrinks them, so a connection that
// has received one full record would keep up to 40 KiB. It has no API for them either, so input
// reaches its fields by reflection. With another release than reviewedGo, input does nothing.
//
// Only the goroutine that reads the connection may use it, between reads.
type input struct {
	records *bytes.Buffer // not yet decrypted
	plain   *bytes.Reader // decrypted in place, so it points into the memory of records
	chunk   *inputChunk   // the memory of records, if that is from the pool
}

// newInput frees the buffers of the completed handshake.
func newInput(c *tls.Conn) input {
	in := input{records: field[bytes.Buffer](c, "rawInput"), plain: field[bytes.Reader](c, "input")}
	messages := field[bytes.Buffer](c, "hand")
	if !strings.HasPrefix(runtime.Version(), reviewedGo) || in.records == nil || in.plain == nil || messages == nil {
		return input{}
	}
	*messages = *bytes.NewBuffer(append([]byte(nil), messages.Bytes()...))
	*in.records = *bytes.NewBuffer(append([]byte(nil), in.records.Bytes()...))
	return in
}

// field returns nil unless c has a field of this name and type.
func field[T any](c *tls.Conn, name string) *T {
	f := reflect.ValueOf(c).Elem().FieldByName(name)
	if !f.IsValid() || f.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(f.Addr().UnsafePointer())
}

func (in *input) isEmpty() bool {
	return in.records != nil && in.records.Len() == 0 && in.plain.Len() == 0
}

// reserve provides a pooled chunk if n more bytes would make the buffer grow.
func (in *input) reserve(n int) {
	if n > bytes.MinRead && in.isEmpty() && n > in.records.Cap() {
		in.chunk = inputChunks.Get().(*inputChunk)
		*in.records = *bytes.NewBuffer(in.chunk[:0])
	}
}

// release frees a large buffer if all of it has been read.
func (in *input) release() {
	if !in.isEmpty() || in.records.Cap() <= keepBytes {
		return
	}
	*in.records = bytes.Buffer{}
	in.plain.Reset(nil)
	if in.chunk != nil {
		inputChunks.Put(in.chunk)
		in.chunk = nil
	}
}
