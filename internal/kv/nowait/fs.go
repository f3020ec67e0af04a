package nowait

import (
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/maxprocs"
)

// maxDiskReads limits the reads that wait for the disk at once, because each occupies a thread.
const maxDiskReads = 256

// FS is a file system whose tables obey the mode of the goroutine that reads them.
type FS struct {
	vfs.FS
	reads   atomic.Uint64
	waiting atomic.Int64  // reads that wait for the disk or for a slot
	slots   chan struct{} // semaphore of maxDiskReads
}

// Wrap returns an FS that stores its files in fs.
func Wrap(fs vfs.FS) *FS { return &FS{FS: fs, slots: make(chan struct{}, maxDiskReads)} }

// Unwrap implements vfs.FS.
func (fs *FS) Unwrap() vfs.FS { return fs.FS }

// Waiting reports whether any read is waiting for the disk.
func (fs *FS) Waiting() bool { return fs.waiting.Load() > 0 }

// Reads returns the number of reads of tables, from the page cache or the disk.
func (fs *FS) Reads() uint64 { return fs.reads.Load() }

// Open implements vfs.FS. Pebble opens a table for random reads, and once more, for sequential
// reads, to compact it.
func (fs *FS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, options...)
	if err != nil || !slices.Contains(options, vfs.RandomReadsOption) {
		return f, err
	}
	Set(false) // opening a table must not fail
	return &table{File: f, fs: fs, fd: f.Fd()}, nil
}

type table struct {
	vfs.File
	fs *FS
	fd uintptr
}

// ReadAt implements vfs.File.
func (t *table) ReadAt(b []byte, offset int64) (int, error) {
	t.fs.reads.Add(1)
	if t.fd != vfs.InvalidFd && readCached(t.fd, b, offset) {
		return len(b), nil
	}
	if isNonblocking() {
		return 0, ErrWouldBlock
	}
	t.fs.waiting.Add(1)
	defer t.fs.waiting.Add(-1)
	t.fs.slots <- struct{}{}
	defer func() { <-t.fs.slots }()
	defer maxprocs.BeginBusy()() // a blocked thread keeps its processor for a while
	return t.File.ReadAt(b, offset)
}
