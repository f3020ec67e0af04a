//go:build !portable

package aiofs

import (
	"encoding/binary"
	"fmt"
	"io"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	block     = 4096    // alignment of offsets, lengths and memory for O_DIRECT
	maxDirect = 1 << 20 // larger writes gain nothing
)

// directWriter writes with O_DIRECT, bypassing the page cache. It never extends the file.
type directWriter struct {
	fd                int // 0 if not opened yet; -1 if unavailable
	size              int64
	nowaitUnsupported bool   // the file system does not support RWF_NOWAIT
	image             []byte // file contents from base to the end of the last write
	base              int64
}

// WriteSync writes b at off and returns when it is durable. It does not sync earlier writes. It may
// zero the rest of the last 4096-byte block after b. The blocks that b touches must not be written
// concurrently, or have been written through another file handle.
//
// The disk gets a single request, followed by a flush unless it supports FUA. No pages are copied,
// marked dirty or written back, and no other thread has to be woken. If the kernel or the file
// system does not support this, WriteSync falls back to a normal write and sync.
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

// writeDirect attempts an O_DIRECT write. If done is false, the caller must fall back to a normal
// write.
func (f *aioFile) writeDirect(b []byte, off int64) (done bool, err error) {
	d := &f.direct
	from, to := off&^(block-1), (off+int64(len(b))+block-1)&^(block-1)
	if len(b) == 0 || to-from > maxDirect || !d.open(f.Fd()) || to > d.size {
		return false, nil
	}
	if err := d.buildImage(f, b, off, from, to); err != nil {
		return true, err
	}
	s := acquireSyncer()
	if s == nil {
		return false, nil
	}
	n, err := d.writeImage(s)
	if s.err != nil {
		d.image = nil
	}
	s.release()
	if needsFallback(err) {
		_ = d.close()
		return false, nil
	}
	return err != nil || n == len(d.image), err
}

// invalidate drops the cached image. It is called before any other kind of write.
func (d *directWriter) invalidate() { d.image = d.image[:0] }

// open reopens the file with O_DIRECT on first use, and reports whether direct writes are possible.
func (d *directWriter) open(file uintptr) bool {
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
		if unix.Fstat(fd, &st) != nil || unix.Fstatfs(fd, &fs) != nil || !honorsDsync(int64(fs.Type)) {
			_ = unix.Close(fd)
			return false
		}
		d.fd, d.size = fd, st.Size
	}
	return d.fd > 0
}

// honorsDsync reports whether a file system is known to honor RWF_DSYNC on asynchronous direct
// writes. Others, such as FUSE, report success without syncing.
func honorsDsync(fs int64) bool { return fs == unix.EXT4_SUPER_MAGIC || fs == unix.XFS_SUPER_MAGIC }

func (d *directWriter) close() error {
	fd := d.fd
	d.fd, d.image = -1, nil
	if fd > 0 {
		return unix.Close(fd)
	}
	return nil
}

// buildImage fills d.image with the new contents of the blocks in [from, to): the existing bytes
// before off, then b, then zeros.
func (d *directWriter) buildImage(r io.ReaderAt, b []byte, off, from, to int64) error {
	known := from >= d.base && off <= d.base+int64(len(d.image))
	before := d.image
	if known {
		before = d.image[from-d.base : off-d.base]
	}
	if size := int(to - from); cap(d.image) < size {
		d.image = alignedBuffer(size)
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

// writeImage writes d.image. It first tries a non-blocking submit, which can bypass the Go
// scheduler. The kernel rejects that every few milliseconds, when it has to update the file's
// modification time.
func (d *directWriter) writeImage(s *syncer) (int, error) {
	if !d.nowaitUnsupported {
		n, err := s.write(d.fd, d.image, d.base, unix.RWF_NOWAIT)
		if d.nowaitUnsupported = err == unix.EOPNOTSUPP; !d.nowaitUnsupported && err != unix.EAGAIN {
			return n, err
		}
	}
	return s.write(d.fd, d.image, d.base, 0)
}

// alignedBuffer returns a buffer aligned for O_DIRECT. Go does not move heap memory.
func alignedBuffer(size int) []byte {
	b := make([]byte, size+block)
	at := -int(uintptr(unsafe.Pointer(&b[0]))) & (block - 1)
	return b[at : at+size : at+size]
}
