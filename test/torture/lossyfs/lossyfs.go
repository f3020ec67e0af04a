package lossyfs

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// FS is one mounted file system.
type FS struct {
	Backing string // the directory that represents the disk
	Mount   string

	server *fuse.Server

	mu    sync.Mutex
	files map[uint64]*file // files opened so far, by backing inode
	fail  string           // the next sync of a path containing this fails; "" for none
	slow  time.Duration    // how long a sync lasts
	stats Stats
}

// Stats counts syncs, failed syncs, and unsynced writes that were lost or kept.
type Stats struct{ Syncs, Failed, Lost, Kept int }

// file is the state of one backing inode. FS.mu guards it; a single lock suffices for tests and
// makes Cut atomic.
type file struct {
	fd      int // the backing file; stays open after close, as cached pages would
	size    int64
	pending []write // not synced, in order
}

type write struct {
	off  int64
	data []byte
}

// New mounts a file system.
func New(backing, mount string) (*FS, error) {
	f := &FS{Backing: backing, Mount: mount, files: map[uint64]*file{}}
	for _, d := range []string{backing, mount} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return nil, err
		}
	}
	var st syscall.Stat_t
	if err := syscall.Stat(backing, &st); err != nil {
		return nil, err
	}
	root := &fs.LoopbackRoot{Path: backing, Dev: uint64(st.Dev)}
	first := &node{LoopbackNode: &fs.LoopbackNode{RootData: root}, f: f}
	root.RootNode = first
	var now time.Duration
	var err error
	f.server, err = fs.Mount(mount, first, &fs.Options{AttrTimeout: &now, EntryTimeout: &now,
		MountOptions: fuse.MountOptions{DirectMountStrict: true, FsName: "repld-lossy", MaxWrite: 1 << 20}})
	if err != nil {
		return nil, fmt.Errorf("mount a fuse file system: %w", err)
	}
	return f, nil
}

// Close unmounts. What was not synced is lost.
func (f *FS) Close() (err error) {
	for range 200 { // a process that was killed may need a moment to let go of its files
		if err = f.server.Unmount(); err == nil {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.files {
		_ = syscall.Close(x.fd)
	}
	f.files = map[uint64]*file{}
	return err
}

// SkipReason returns why this machine cannot mount the file system, or "". It probes only once.
var SkipReason = sync.OnceValue(func() string {
	if os.Geteuid() != 0 {
		return "requires root"
	}
	dir, err := os.MkdirTemp("", "rtfuse")
	if err != nil {
		return err.Error()
	}
	defer func() { _ = os.RemoveAll(dir) }()
	f, err := New(dir+"/below", dir+"/mnt")
	if err != nil {
		return err.Error()
	}
	if err := f.Close(); err != nil {
		return "a fuse file system cannot be unmounted: " + err.Error()
	}
	return ""
})

// Cut simulates a power loss. None or a random subset of the unsynced writes reach the disk, in any
// order, and some are torn at a sector boundary.
func (f *FS) Cut(rnd *rand.Rand) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	some := rnd.IntN(2) == 0
	for ino, x := range f.files {
		rnd.Shuffle(len(x.pending), func(i, j int) { x.pending[i], x.pending[j] = x.pending[j], x.pending[i] })
		for _, w := range x.pending {
			if !some || rnd.IntN(2) == 0 {
				f.stats.Lost++
				continue
			}
			f.stats.Kept++
			if rnd.IntN(4) == 0 {
				w.data = w.data[:len(w.data)&^511*rnd.IntN(8)/8&^511]
			}
			if _, err := syscall.Pwrite(x.fd, w.data, w.off); err != nil {
				return fmt.Errorf("write to the backing file: %w", err)
			}
		}
		if err := syscall.Close(x.fd); err != nil {
			return err
		}
		x.fd, x.pending = -1, nil // invalidate handles from before the cut
		delete(f.files, ino)      // a reboot clears the cache
	}
	f.fail, f.slow = "", 0
	return nil
}

// FailSync fails the next sync of a file whose path contains part.
func (f *FS) FailSync(part string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fail = part
}

// SlowSync delays each sync by d. Pass 0 to turn the delay off.
func (f *FS) SlowSync(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.slow = d
}

// Stats returns the counts.
func (f *FS) Stats() Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stats
}

// openFile returns the state of the backing file at path, opening it if necessary. fresh means that
// the file was just created, so any state for its inode number belongs to a deleted file.
func (f *FS) openFile(path string, fresh bool) (*file, error) {
	fd, err := syscall.Open(path, syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil {
		_ = syscall.Close(fd)
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if x := f.files[st.Ino]; x != nil {
		if !fresh {
			return x, syscall.Close(fd)
		}
		_ = syscall.Close(x.fd)
	}
	x := &file{fd: fd, size: st.Size}
	f.files[st.Ino] = x
	return x, nil
}

// size returns a file's size including unsynced writes.
func (f *FS) size(ino uint64, below uint64) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if x := f.files[ino]; x != nil {
		return uint64(x.size)
	}
	return below
}

func (f *FS) truncated(ino uint64, size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x := f.files[ino]
	if x == nil {
		return
	}
	x.size = size
	var keep []write
	for _, w := range x.pending {
		if w.off < size {
			w.data = w.data[:min(int64(len(w.data)), size-w.off)]
			keep = append(keep, w)
		}
	}
	x.pending = keep
}

func (f *FS) write(x *file, data []byte, off int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x.pending = append(x.pending, write{off, append([]byte(nil), data...)})
	x.size = max(x.size, off+int64(len(data)))
}

func (f *FS) read(x *file, into []byte, off int64) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := min(int64(len(into)), x.size-off)
	if n <= 0 {
		return nil, nil
	}
	b := into[:n]
	clear(b)
	if _, err := syscall.Pread(x.fd, b, off); err != nil {
		return nil, err
	}
	for _, w := range x.pending {
		lo, hi := max(w.off, off), min(w.off+int64(len(w.data)), off+n)
		if lo < hi {
			copy(b[lo-off:hi-off], w.data[lo-w.off:hi-w.off])
		}
	}
	return b, nil
}

func (f *FS) sync(x *file, path string) error {
	f.mu.Lock()
	slow := f.slow
	f.mu.Unlock()
	time.Sleep(slow)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stats.Syncs++
	pending := x.pending
	x.pending = nil
	if f.fail != "" && strings.Contains(path, f.fail) {
		f.fail = ""
		f.stats.Failed++
		f.stats.Lost += len(pending)
		return syscall.EIO
	}
	for _, w := range pending {
		if _, err := syscall.Pwrite(x.fd, w.data, w.off); err != nil {
			return err
		}
	}
	return nil
}
