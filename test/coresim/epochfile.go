package coresim

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// errPower is returned by a file operation during which the node lost power.
var errPower = errors.New("power failed")

// slotSize is the offset of the second slot, as in package failover.
const slotSize = 64 << 10

// epochFile models the file of failover.StateFile on disk. The written and synced contents differ
// until Sync, and a crash keeps an arbitrary part of the difference. The two slots are stored
// without trailing zeros.
type epochFile struct {
	exists   bool // the directory entry is durable; an earlier crash leaves no file
	written  [2][]byte
	synced   [2][]byte
	skipSync bool // mutant: Sync reports success and syncs nothing

	opsUntilCrash int    // power fails at the n-th operation from now; 0 never
	onCrash       func() // called when power fails
}

// crash leaves each unsynced slot with its old content, its new content or a mix of both.
func (f *epochFile) crash(rng *rand.Rand) {
	for i := range f.written {
		if bytes.Equal(f.written[i], f.synced[i]) {
			continue
		}
		old, now := f.synced[i], f.written[i]
		switch rng.IntN(3) {
		case 0:
			f.written[i] = old
		case 1:
			torn := bytes.Clone(now[:rng.IntN(len(now))])
			if len(old) > len(torn) {
				torn = append(torn, old[len(torn):]...)
			}
			f.written[i] = torn
		}
		f.synced[i] = f.written[i]
	}
	f.opsUntilCrash, f.onCrash = 0, nil
}

func (f *epochFile) clone() *epochFile {
	return &epochFile{exists: f.exists, written: f.written, synced: f.synced, skipSync: f.skipSync}
}

// op counts an operation.
func (f *epochFile) op() error {
	if f.onCrash == nil {
		return nil
	}
	if f.opsUntilCrash--; f.opsUntilCrash > 0 {
		return nil
	}
	blow := f.onCrash
	f.onCrash = nil
	blow()
	return errPower
}

// epochFS is a vfs.FS that contains only the epoch file. Methods that failover.StateFile does not
// use panic on the nil embedded FS.
type epochFS struct {
	vfs.FS
	f *epochFile
}

func (e epochFS) PathJoin(elem ...string) string { return path.Join(elem...) }

func (e epochFS) Stat(string) (vfs.FileInfo, error) {
	if !e.f.exists {
		return nil, fs.ErrNotExist
	}
	return nil, nil
}

func (e epochFS) Create(string, vfs.DiskWriteCategory) (vfs.File, error) {
	return handle{f: e.f}, nil
}

func (e epochFS) OpenReadWrite(string, vfs.DiskWriteCategory, ...vfs.OpenOption) (vfs.File, error) {
	return handle{f: e.f}, nil
}

func (e epochFS) Rename(string, string) error { return nil }

// OpenDir is called to sync the file's directory entry.
func (e epochFS) OpenDir(string) (vfs.File, error) { return handle{f: e.f, dir: true}, nil }

// handle is an open file.
type handle struct {
	vfs.File
	f   *epochFile
	dir bool
}

func (h handle) Close() error { return nil }

func (h handle) Write(b []byte) (int, error) { return h.WriteAt(b, 0) }

func (h handle) WriteAt(b []byte, off int64) (int, error) {
	if err := h.f.op(); err != nil {
		return 0, err
	}
	for at, rest := off, b; len(rest) > 0; {
		i := at / slotSize
		if at%slotSize != 0 || i > 1 {
			return 0, os.ErrInvalid
		}
		n := min(len(rest), slotSize)
		h.f.write(int(i), rest[:n])
		at, rest = at+int64(n), rest[n:]
	}
	return len(b), nil
}

func (f *epochFile) write(i int, b []byte) {
	next := bytes.Clone(b)
	if old := f.written[i]; len(old) > len(next) {
		next = append(next, old[len(next):]...) // a shorter write keeps the old tail
	}
	f.written[i] = bytes.TrimRight(next, "\x00")
}

func (h handle) Sync() error {
	if err := h.f.op(); err != nil {
		return err
	}
	if h.dir {
		h.f.exists = true
		return nil
	}
	if !h.f.skipSync || !h.f.exists {
		h.f.synced = h.f.written
	}
	return nil
}

// SyncData is Sync: the file keeps its size.
func (h handle) SyncData() error { return h.Sync() }

func (h handle) ReadAt(b []byte, off int64) (int, error) {
	i := off / slotSize
	if off%slotSize != 0 || i > 1 {
		return 0, io.EOF
	}
	clear(b)
	copy(b, h.f.written[i])
	if len(h.f.written[1]) == 0 {
		return 0, io.EOF
	}
	return len(b), nil
}
