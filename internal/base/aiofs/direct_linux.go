package aiofs

import (
	"encoding/binary"
	"fmt"
	"io"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	block     = 4096    // what O_DIRECT may ask for: offsets, lengths and memory are multiples of it
	maxDirect = 1 << 20 // larger writes gain nothing
)

// direct is the way past the kernel's cache into a file that is long enough already.
type direct struct {
	fd    int // 0: not opened yet, -1: there is none
	size  int64
	waits bool   // the file system cannot but wait
	image []byte // of the file from base on, up to the end of the last write
	base  int64
}

// WriteSync writes b at off and returns when it is on the disk. Earlier writes are not synced with it. What follows b in its last block of 4096 bytes may become zeros. Nobody else may write to
// the blocks that b touches meanwhile, nor through another file before.
//
// The disk gets one request, with a flush behind it or, where it knows that, none at all (FUA). There are no pages to copy, to mark and to write back, and no other thread has to be woken to begin it.
// Where the kernel or the file system cannot do that, it is an ordinary write and a sync.
func (f *aioFile) WriteSync(b []byte, off int64) error {
	done, err := f.writeDirect(b, off)
	if done {
		return err
	}
	if n, err := f.WriteAt(b, off); err != nil {
		return err
	} else if n < len(b) {
		return io.ErrShortWrite
	}
	return f.SyncData()
}

// writeDirect is done unless it has to be done in another way.
func (f *aioFile) writeDirect(b []byte, off int64) (done bool, err error) {
	d := &f.direct
	from, to := off&^(block-1), (off+int64(len(b))+block-1)&^(block-1)
	if len(b) == 0 || to-from > maxDirect || !d.open(f.Fd()) || to > d.size {
		return false, nil
	}
	if err := d.lay(f, b, off, from, to); err != nil {
		return true, err
	}
	s := take()
	if s == nil {
		return false, nil
	}
	n, err := d.put(s)
	if s.err != nil {
		d.image = nil
	}
	s.give()
	if unable(err) {
		_ = d.close()
		return false, nil
	}
	return err != nil || n == len(d.image), err
}

// forget is called before the file changes in another way.
func (d *direct) forget() { d.image = d.image[:0] }

// open reports whether the file can be written in this way.
func (d *direct) open(file uintptr) bool {
	if d.fd == 0 {
		if d.fd = -1; binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
			return false // see aio.Request
		}
		fd, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", file), unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
		if err != nil {
			return false
		}
		var st unix.Stat_t
		var fs unix.Statfs_t
		if unix.Fstat(fd, &st) != nil || unix.Fstatfs(fd, &fs) != nil || !syncs(int64(fs.Type)) {
			_ = unix.Close(fd)
			return false
		}
		d.fd, d.size = fd, st.Size
	}
	return d.fd > 0
}

// syncs reports whether a file system is known to sync an asynchronous write past the cache that asks for it (RWF_DSYNC). Others report it as done all the same, FUSE for one.
func syncs(fs int64) bool { return fs == unix.EXT4_SUPER_MAGIC || fs == unix.XFS_SUPER_MAGIC }

func (d *direct) close() error {
	fd := d.fd
	d.fd, d.image = -1, nil
	if fd > 0 {
		return unix.Close(fd)
	}
	return nil
}

// lay makes image what the blocks from from to to are to hold: what is before b there, b, zeros.
func (d *direct) lay(r io.ReaderAt, b []byte, off, from, to int64) error {
	known := from >= d.base && off <= d.base+int64(len(d.image))
	before := d.image
	if known {
		before = d.image[from-d.base : off-d.base]
	}
	if size := int(to - from); cap(d.image) < size {
		d.image = aligned(size)
	}
	d.image, d.base = d.image[:to-from], from
	if known {
		copy(d.image, before)
	} else if _, err := io.ReadFull(io.NewSectionReader(r, from, off-from), d.image[:off-from]); err != nil {
		return fmt.Errorf("read before offset %d: %w", off, err)
	}
	n := copy(d.image[off-from:], b)
	clear(d.image[off-from+int64(n):])
	return nil
}

// put writes image. It first asks for a write that does not wait, of which Go need not know. Every few milliseconds that is refused, because the time of the file's last change is to be noted too.
func (d *direct) put(s *syncer) (int, error) {
	if !d.waits {
		n, err := s.write(d.fd, d.image, d.base, unix.RWF_NOWAIT)
		if d.waits = err == unix.EOPNOTSUPP; !d.waits && err != unix.EAGAIN {
			return n, err
		}
	}
	return s.write(d.fd, d.image, d.base, 0)
}

// aligned returns memory that O_DIRECT takes. Go does not move it.
func aligned(size int) []byte {
	b := make([]byte, size+block)
	at := -int(uintptr(unsafe.Pointer(&b[0]))) & (block - 1)
	return b[at : at+size : at+size]
}
