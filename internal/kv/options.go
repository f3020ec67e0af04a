package kv

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/membudget"
	"repld/internal/base/privatefs"
	"repld/wal"
)

const (
	// MaxValueBytes is the largest string value.
	MaxValueBytes = 512 << 20
)

// DefaultOpenFiles exceeds the largest number of level 0 tables.
const DefaultOpenFiles = 2048

// Options configure a Store.
type Options struct {
	// FS is the file system; default privatefs.Default.
	FS vfs.FS
	// Dir is the state's directory, created if missing. Required.
	Dir string
	// CacheBytes is the memory for caching reads; default 64 MiB. See cacheShares for how it is
	// divided. The block cache shrinks while more than two memtables exist, so caches and memtables
	// together take CacheBytes + 2*MemTableBytes. An Evaluator uses another quarter of CacheBytes,
	// at most 14 MiB.
	CacheBytes int64
	// Memory is charged for the caches and memtables at their full size. It may be nil.
	Memory *membudget.Budget
	// OpenFiles is the maximum number of open files, at least 74. The default, 2048, is more than
	// level 0 ever holds.
	OpenFiles int
	// MemTableBytes is the size of one memtable; default 16 MiB. Two are resident from the first
	// flush on.
	MemTableBytes int64
	// MemTables is the number of memtables, including those queued for a flush, at which commits
	// block; default 4.
	MemTables int
	// MaxRecordBytes limits the size of a record's effects while it is being built. The default is
	// the log's limit, wal.DefaultMaxFrameBytes.
	MaxRecordBytes int
	// MaxRecordRows limits the rows that one record writes or deletes, and so its memory; default
	// DefaultMaxRecordRows.
	MaxRecordRows int
	// MaxDeletedElements is the longest run of elements that a command deletes row by row; default
	// 4096. A longer one becomes a removed range.
	MaxDeletedElements int
	// StallLimit is how long a commit, a flush or repeated background errors may last before
	// OnFatal; default 5 s. Checkpoint and Close get four times as much, because they wait for work
	// whose size grows with the state.
	StallLimit time.Duration
	// OnFatal is called once, when the state cannot safely continue. The node must then stop
	// serving the group (R10). The error wraps ErrCorrupt if the files are damaged and must be
	// replaced, or ErrStalled if Pebble is unresponsive. OnFatal must not block or call into the
	// Store, except for calling Close from another goroutine.
	OnFatal func(error)
	// KnownDamaged says that files are damaged and cannot be replaced. A read of a damaged block
	// then only fails, instead of calling OnFatal.
	KnownDamaged func() bool
	// Now returns the agreed time (R19). Without it, only an [ExpiryKeeper] moves expiry back.
	Now func() time.Time
	// OnMark receives a snapshot at the end of each frame that holds a wal.KindMark record. It must
	// not block; the receiver closes the snapshot. Nil: marks are skipped.
	OnMark func(DigestMark)
	// OnFetch, if set, is called at the start of Miss.Fetch. A simulation waits there for a slow
	// disk, because waiting inside Pebble could stop simulated time.
	OnFetch func()
	// Logger receives Pebble's messages too; default: discard.
	Logger *slog.Logger
}

// DigestMark is a request, made through the log, to take a digest of the state at one position.
type DigestMark struct {
	Position wal.Position // end of the frame that holds the mark
	ID       string       // the record's payload
	Snapshot *Snapshot    // the state at Position; the receiver must Close it
}

// EnsureDefaults sets the options that are zero to their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = privatefs.Default
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = 64 << 20
	}
	if o.OpenFiles == 0 {
		o.OpenFiles = DefaultOpenFiles
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = 16 << 20
	}
	if o.MemTables == 0 {
		o.MemTables = 4
	}
	if o.MaxRecordBytes == 0 {
		o.MaxRecordBytes = wal.DefaultMaxFrameBytes
	}
	if o.MaxRecordRows == 0 {
		o.MaxRecordRows = DefaultMaxRecordRows
	}
	if o.MaxDeletedElements == 0 {
		o.MaxDeletedElements = 4096
	}
	if o.StallLimit == 0 {
		o.StallLimit = 5 * time.Second
	}
	if o.OnFatal == nil {
		o.OnFatal = func(error) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error for the first invalid option.
func (o *Options) Validate() error {
	switch {
	case o.Dir == "":
		return errors.New("state options: dir is empty")
	case o.CacheBytes < 0:
		return fmt.Errorf("state options: cache of %d bytes is negative", o.CacheBytes)
	case o.MemTableBytes < 64<<10 || o.MemTableBytes > 1<<30:
		return fmt.Errorf("state options: memtable of %d bytes is not within 64 KiB and 1 GiB", o.MemTableBytes)
	case o.MemTables < 2:
		return fmt.Errorf("state options: %d memtables is too few; at least 2 are needed, so that writes continue during a flush", o.MemTables)
	case o.MaxRecordBytes < 0:
		return fmt.Errorf("state options: record size limit of %d bytes is negative", o.MaxRecordBytes)
	case o.StallLimit < 0:
		return fmt.Errorf("state options: stall limit %v is negative", o.StallLimit)
	}
	return nil
}
