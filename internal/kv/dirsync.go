package kv

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/tables"
)

// fatalSyncFS makes a failed directory sync fatal for the state, like a failed MANIFEST write
// (R10). Without it, Pebble either retries, which proves nothing after a failed sync, or panics.
// When Pebble moves the MANIFEST marker, that panic is on a background goroutine and ends the
// process without a useful message.
//
// fatalSyncFS also buffers the files of flushes and compactions, paces compactions and aborts them
// when the state closes, and detects when a checkpoint is copied instead of hard-linked.
type fatalSyncFS struct {
	vfs.FS         // with disk health checks
	disk    vfs.FS // without disk health checks
	h       *health
	buffers *tables.Buffers
	pause   func(worked time.Duration) (time.Duration, bool) // see compactions.Pacer; may be nil
}

// OpenDir implements vfs.FS.
func (f fatalSyncFS) OpenDir(name string) (vfs.File, error) {
	d, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return fatalSyncDir{File: d, name: name, h: f.h}, nil
}

// Create implements vfs.FS.
func (f fatalSyncFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs := f.FS
	switch category {
	case vfs.WriteCategoryUnspecified, "pebble-manifest", "pebble-wal":
		fs = f.disk // a failed Open leaves these files open, which would leak their health checks
	}
	file, err := fs.Create(name, category)
	if err != nil {
		return nil, err
	}
	file = countingFile{file, f.h}
	if IsTable(name) {
		file = f.buffers.Writer(file)
	}
	if category == "pebble-compaction" {
		file = &compactionFile{
			File: file, h: f.h, pause: f.pause, resumed: time.Now(),
			usage: func() (vfs.DiskUsage, error) { return f.disk.GetDiskUsage(f.PathDir(name)) },
		}
	}
	return file, nil
}

// Open implements vfs.FS. A compaction opens its tables for sequential reads.
func (f fatalSyncFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, options...)
	if err == nil && IsTable(name) && slices.Contains(options, vfs.SequentialReadsOption) {
		file = f.buffers.Reader(file)
	}
	return file, err
}

// Link implements vfs.FS.
func (f fatalSyncFS) Link(old, name string) error {
	err := f.FS.Link(old, name)
	if errors.Is(err, syscall.EXDEV) {
		f.h.copyWarning.Do(func() {
			f.h.logger.Warn("checkpoint is on another file system than the state; it is copied instead of hard-linked, which takes longer and needs as much disk space as the state", "file", name)
		})
	}
	return err
}

// countingFile reports its writes as progress.
type countingFile struct {
	vfs.File
	h *health
}

// Write implements vfs.File.
func (f countingFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	f.h.wrote(n)
	return n, err
}

// compactionFile is an output file of a compaction. Its writes fail once the state is closing,
// because Pebble's Close would otherwise wait many seconds for the compaction. The next Open
// removes the partial files.
type compactionFile struct {
	vfs.File
	h       *health
	pause   func(worked time.Duration) (time.Duration, bool)
	resumed time.Time

	usage     func() (vfs.DiskUsage, error)
	unchecked int // bytes written since usage was last called
}

const (
	// A compaction leaves this much of the disk to the MANIFEST and the log. It can be repeated,
	// while a failed write to either of them stops the group.
	spareBytes      = 4 << 20
	spaceCheckBytes = 256 << 10
)

var errClosing = errors.New("the state is closing")

// Write implements vfs.File.
func (f *compactionFile) Write(b []byte) (int, error) {
	if f.h.closing.Load() {
		return 0, errClosing
	}
	if f.unchecked += len(b); f.unchecked >= spaceCheckBytes {
		f.unchecked = 0
		if u, err := f.usage(); err == nil && u.AvailBytes < uint64(spareBytes+len(b)) {
			return 0, syscall.ENOSPC
		}
	}
	if f.pause != nil {
		if pause, ok := f.pause(time.Since(f.resumed)); ok {
			time.Sleep(pause)
			f.resumed = time.Now()
		}
	}
	return f.File.Write(b)
}

// Unwrap implements vfs.FS.
func (f fatalSyncFS) Unwrap() vfs.FS { return f.FS }

// fatalSyncDir is an open directory whose Sync either succeeds, or fails the state and never
// returns.
type fatalSyncDir struct {
	vfs.File
	name string
	h    *health
}

// Sync implements vfs.File.
func (d fatalSyncDir) Sync() error {
	if err := d.File.Sync(); err != nil {
		d.h.failAndPark(fmt.Errorf("sync directory %s: %w", d.name, err))
	}
	return nil
}
