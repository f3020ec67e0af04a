package nowait

import (
	"os"
	"slices"
	"sync"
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
	tables  sync.Map      // the open ones: path to *table
	// seesPageCache is set by the first read that the page cache has served.
	seesPageCache  atomic.Bool
	expectedMisses atomic.Int32 // see ExpectMiss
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
	t := &table{File: f, fs: fs, fd: f.Fd(), path: name}
	t.users.Store(1)
	fs.tables.Store(name, t)
	return t, nil
}

// SeesPageCache reports whether nonblocking reads are known to work on this file system.
func (fs *FS) SeesPageCache() bool { return fs.seesPageCache.Load() }

// ReadOpenTable fills b from a table, or returns [os.ErrClosed] unless Pebble has it open. Such
// reads need no descriptor of their own, and keep no obsolete file on the disk.
func (fs *FS) ReadOpenTable(path string, b []byte, offset int64) error {
	open, _ := fs.tables.Load(path)
	t, ok := open.(*table)
	if !ok || !t.acquire() {
		return os.ErrClosed
	}
	_, err := t.ReadAt(b, offset)
	_ = t.release() // it was only read
	return err
}

type table struct {
	vfs.File
	fs    *FS
	fd    uintptr
	path  string
	users atomic.Int32 // Pebble, and the calls of ReadOpenTable; the last one closes the file

	readahead deferredReadahead
}

func (t *table) acquire() bool {
	for n := t.users.Load(); n > 0; n = t.users.Load() {
		if t.users.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

func (t *table) release() error {
	if t.users.Add(-1) != 0 {
		return nil
	}
	return t.File.Close()
}

// Close implements vfs.File.
func (t *table) Close() error {
	t.fs.tables.CompareAndDelete(t.path, t)
	return t.release()
}

// ReadAt implements vfs.File.
func (t *table) ReadAt(b []byte, offset int64) (int, error) {
	t.fs.reads.Add(1)
	if t.fd != vfs.InvalidFd && readCached(t.fd, b, offset) {
		if !t.fs.SeesPageCache() {
			t.fs.seesPageCache.Store(true)
		}
		return len(b), nil
	}
	t.recordMiss(offset)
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
