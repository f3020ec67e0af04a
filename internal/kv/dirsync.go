package kv

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// dirFS makes a failed sync of a directory what a failed write of the MANIFEST is: the end of the state (R10). Pebble itself panics then, in a goroutine of
// its own when it moves the marker of the MANIFEST, and takes the process with it, without a reason that a person could use; or it tries again, which after a
// failed sync proves nothing.
//
// And it breaks compactions off when the state closes, and sees when a checkpoint is copied.
type dirFS struct {
	vfs.FS        // watched
	disk   vfs.FS // as it is
	h      *health
}

// OpenDir implements vfs.FS.
func (f dirFS) OpenDir(name string) (vfs.File, error) {
	d, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return syncedDir{File: d, name: name, h: f.h}, nil
}

// Create implements vfs.FS.
func (f dirFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs := f.FS
	switch category {
	case vfs.WriteCategoryUnspecified, "pebble-manifest", "pebble-wal":
		fs = f.disk // Pebble does not close these when an Open fails, and the watch of a file would go on
	}
	file, err := fs.Create(name, category)
	switch {
	case err != nil:
		return nil, err
	case category == "pebble-compaction":
		return compactionFile{file, f.h}, nil
	case category == vfs.WriteCategoryUnspecified:
		return copiedFile{file, f.h}, nil
	}
	return file, nil
}

// Link implements vfs.FS.
func (f dirFS) Link(old, name string) error {
	err := f.FS.Link(old, name)
	if errors.Is(err, syscall.EXDEV) {
		f.h.elsewhere.Do(func() {
			f.h.logger.Warn("checkpoint is on another file system than the state; it is copied instead of hard-linked, which takes longer and needs as much disk space as the state", "file", name)
		})
	}
	return err
}

// copiedFile is one that Pebble writes for a checkpoint, or a small one of its own: tables and manifests have a category.
type copiedFile struct {
	vfs.File
	h *health
}

// Write implements vfs.File.
func (f copiedFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	f.h.copied.Add(uint64(n))
	return n, err
}

// compactionFile is a file that a compaction writes. Pebble's Close waits for compactions to end, which may take many seconds, so their writes fail by then: the next Open removes
// what they leave.
type compactionFile struct {
	vfs.File
	h *health
}

var errClosing = errors.New("the state is closing")

// Write implements vfs.File.
func (f compactionFile) Write(b []byte) (int, error) {
	if f.h.closing.Load() {
		return 0, errClosing
	}
	return f.File.Write(b)
}

// Unwrap implements vfs.FS.
func (f dirFS) Unwrap() vfs.FS { return f.FS }

// syncedDir is an open directory whose sync succeeds or does not return.
type syncedDir struct {
	vfs.File
	name string
	h    *health
}

// Sync implements vfs.File.
func (d syncedDir) Sync() error {
	if err := d.File.Sync(); err != nil {
		d.h.park(fmt.Errorf("sync directory %s: %w", d.name, err))
	}
	return nil
}
