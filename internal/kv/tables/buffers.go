package tables

import (
	"bufio"
	"cmp"
	"io"
	"os"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Buffers lets flushes and compactions use few system calls. Pebble writes a table 4 KiB at a time,
// and reads single blocks. Buffers is safe for concurrent use.
type Buffers struct{ writers, windows sync.Pool }

// NewBuffers sizes the buffers by the memtable, and so by the memory budget. A compaction has one
// for its output, and a smaller one for each input, of which L0 has up to some dozen.
func NewBuffers(memTableBytes int64) *Buffers {
	size := int(min(max(memTableBytes/32, 64<<10), 256<<10))
	b := new(Buffers)
	b.writers.New = func() any { return bufio.NewWriterSize(nil, size) }
	b.windows.New = func() any { return &window{data: make([]byte, 0, size/4)} }
	return b
}

// Writer buffers the sequential writes to a new table. An error of a write may be returned by a
// later call. It closes the file, because Pebble does not once a Sync has failed, and the space of
// an open file would stay taken on a full disk.
func (b *Buffers) Writer(f vfs.File) vfs.File {
	w := b.writers.Get().(*bufio.Writer)
	w.Reset(f)
	return &bufferedWriter{File: f, w: w, buffers: b}
}

type bufferedWriter struct {
	vfs.File
	w       *bufio.Writer // nil once err is set
	err     error         // why the file is closed
	buffers *Buffers
}

// closeOn closes the file if err is not nil, and returns err.
func (f *bufferedWriter) closeOn(err error) error {
	if err != nil && f.err == nil {
		_ = f.release(err) // the table is discarded
	}
	return err
}

func (f *bufferedWriter) release(cause error) error {
	f.w.Reset(nil)
	f.buffers.writers.Put(f.w)
	f.w, f.err = nil, cause
	return f.File.Close()
}

// Write implements vfs.File.
func (f *bufferedWriter) Write(b []byte) (int, error) {
	if f.err != nil {
		return 0, f.err
	}
	n, err := f.w.Write(b)
	return n, f.closeOn(err)
}

// afterFlush calls next once the file has all that was written.
func (f *bufferedWriter) afterFlush(next func() error) error {
	if f.err != nil {
		return f.err
	}
	if err := f.closeOn(f.w.Flush()); err != nil {
		return err
	}
	return next()
}

// Sync implements vfs.File.
func (f *bufferedWriter) Sync() error { return f.afterFlush(f.File.Sync) }

// SyncData implements vfs.File.
func (f *bufferedWriter) SyncData() error { return f.afterFlush(f.File.SyncData) }

// SyncTo implements vfs.File. Only a full sync is a promise, so it need not empty the buffer.
func (f *bufferedWriter) SyncTo(length int64) (fullSync bool, err error) {
	if f.err != nil {
		return false, f.err
	}
	fullSync, err = f.File.SyncTo(length)
	return fullSync && f.w.Buffered() == 0, err
}

// Close implements vfs.File.
func (f *bufferedWriter) Close() error {
	return f.afterFlush(func() error { return f.release(os.ErrClosed) })
}

// Reader buffers the calls of ReadAt on a table, which must not be concurrent.
func (b *Buffers) Reader(f vfs.File) vfs.File { return &bufferedReader{File: f, buffers: b} }

// window is a part of a file.
type window struct {
	offset int64
	data   []byte
}

type bufferedReader struct {
	vfs.File
	window  *window // nil before the first read
	buffers *Buffers
}

// ReadAt implements vfs.File.
func (f *bufferedReader) ReadAt(b []byte, offset int64) (int, error) {
	if f.window == nil {
		f.window = f.buffers.windows.Get().(*window)
	}
	w := f.window
	if offset < w.offset || offset+int64(len(b)) > w.offset+int64(len(w.data)) {
		if len(b) > cap(w.data)/4 { // too few would share the call
			return f.File.ReadAt(b, offset)
		}
		n, err := f.File.ReadAt(w.data[:cap(w.data)], offset)
		w.offset, w.data = offset, w.data[:n]
		if n < len(b) {
			return copy(b, w.data), cmp.Or(err, io.ErrUnexpectedEOF)
		}
	}
	return copy(b, w.data[offset-w.offset:]), nil
}

// Close implements vfs.File.
func (f *bufferedReader) Close() error {
	if f.window != nil {
		f.window.data = f.window.data[:0]
		f.buffers.windows.Put(f.window)
		f.window = nil
	}
	return f.File.Close()
}
