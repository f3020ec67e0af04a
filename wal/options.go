package wal

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Limits and defaults. Sizes are in bytes.
const (
	// MaxFrameBytes is the format's own limit for the stored and for the raw payload of a frame.
	MaxFrameBytes = 1 << 30
	// DefaultMaxFrameBytes bounds the stored and the raw payload of a frame unless Options say
	// otherwise.
	DefaultMaxFrameBytes = 512<<20 + 1<<20
	// DefaultSegmentBytes is the size of a segment file.
	DefaultSegmentBytes = 64 << 20
	// DefaultMemoryBytes is the size of the cache of recent frames for readers.
	DefaultMemoryBytes = 8 << 20
	// DefaultQueueBytes is how much data may be queued in a Writer before Admit blocks.
	DefaultQueueBytes = 64 << 20
	// DefaultFrameBytes is the raw size at which a Writer closes a frame.
	DefaultFrameBytes = 1 << 20

	minSegmentBytes = 4 << 10
	maxNameBytes    = 72
	defaultSpares   = 2
)

// Identity identifies a log. A segment with a different identity is rejected with ErrForeign.
type Identity struct {
	Cluster     string   // 1 to 72 bytes
	Group       string   // 1 to 72 bytes
	Incarnation [16]byte // incarnation of the node that owns the directory
}

func (id Identity) validate() error {
	for name, v := range map[string]string{"cluster": id.Cluster, "group": id.Group} {
		if v == "" || len(v) > maxNameBytes {
			return fmt.Errorf("%s name of %d bytes: want 1 to %d", name, len(v), maxNameBytes)
		}
	}
	return nil
}

// Options configure a Log.
type Options struct {
	FS       vfs.FS   // all I/O goes through it; default vfs.Default
	Dir      string   // used only by this log; created if missing
	Identity Identity // must be the one that the directory was created with

	// SegmentBytes is the size of segment files; default 64 MiB. Use 64 KiB or so on vfs.MemFS,
	// whose sync copies whole files.
	SegmentBytes int64
	// MaxFrameBytes bounds the stored and the raw payload of a frame; default 513 MiB, at most 1
	// GiB.
	MaxFrameBytes uint32
	// MemoryBytes limits the cache of recent frames for readers; default 8 MiB.
	MemoryBytes int64
	// Spares is how many trimmed segments are kept for reuse; default 2, negative for none.
	Spares int
	// KnownDurable is the highest LSN that other sources (the state, peers) prove to have been
	// durable in this log. Open fails if the log ends before it (R8).
	KnownDurable LSN
	// OnlyCopy means that no peer has this log. Open then fails if the newest segment has lost its
	// end. By default it reports that as [Recovery.Doubt], which the peers settle.
	OnlyCopy bool
	// SkipBefore lets Open skip the full segments that end before this LSN. Each is verified when
	// it is first read or scrubbed. The default, 0, skips none.
	SkipBefore LSN
	// Logger receives messages from recovery and background work. By default nothing is logged.
	Logger *slog.Logger
}

// EnsureDefaults sets unset options to their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.SegmentBytes == 0 {
		o.SegmentBytes = DefaultSegmentBytes
	}
	if o.MaxFrameBytes == 0 {
		o.MaxFrameBytes = DefaultMaxFrameBytes
	}
	if o.MemoryBytes == 0 {
		o.MemoryBytes = DefaultMemoryBytes
	}
	if o.Spares == 0 {
		o.Spares = defaultSpares
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error for the first invalid option.
func (o *Options) Validate() error {
	if o.Dir == "" {
		return fmt.Errorf("log directory is not set")
	}
	if err := o.Identity.validate(); err != nil {
		return err
	}
	if o.SegmentBytes < minSegmentBytes {
		return fmt.Errorf("segment size %d: want at least %d bytes", o.SegmentBytes, minSegmentBytes)
	}
	if o.MaxFrameBytes > MaxFrameBytes {
		return fmt.Errorf("frame limit %d: want at most %d bytes", o.MaxFrameBytes, MaxFrameBytes)
	}
	if o.MemoryBytes < 0 {
		return fmt.Errorf("tail cache size %d: want 0 or more bytes", o.MemoryBytes)
	}
	return nil
}

// FrameTimes breaks down the time that a Writer took to make a frame durable locally.
type FrameTimes struct {
	Last    LSN
	Queued  time.Duration // from the first record's Append until encoding started
	Encoded time.Duration // checksum and compression
	Synced  time.Duration // write and sync
}

// WriterOptions configure a Writer.
type WriterOptions struct {
	// Epoch goes into every frame; it must not be below the epoch of the log's end.
	Epoch Epoch
	// Codec compresses frames; default CodecS2. A payload that does not shrink is stored
	// uncompressed.
	Codec Codec
	// Committed returns the committed LSN known now; it goes into the frame header. Default: always
	// 0 (unknown).
	Committed func() LSN
	// OnDurable is called after each sync, from the writer goroutine, with the position that is
	// durable now. It must not block.
	OnDurable func(Position)
	// OnFrame is called from the writer goroutine with each frame's timings, before OnDurable. It
	// must not block.
	OnFrame func(FrameTimes)
	// OnError is called once, from the writer goroutine, when a write or sync failed (R10). It must
	// not block.
	OnError func(error)
	// QueueBytes is how much data may be queued before Admit blocks; default 64 MiB.
	QueueBytes int
	// Pace delays a frame until the previous one is committed (see Writer.Progress), for at most
	// this long after the previous one was started. A full frame is never delayed. This merges many
	// small frames into a few large ones while the standbys sync. The default, 0, disables the
	// delay.
	Pace time.Duration
	// Gather is the maximum group-commit delay: how long a frame waits to collect as many records
	// as the previous frame had. Callers that were acknowledged together tend to write again
	// together. Without the delay, the first of them gets its own frame and all the others wait for
	// its sync. The Writer backs off while the delay does not help. The default, 0, disables it.
	Gather time.Duration
	// FrameBytes is the raw size at which a frame is closed; default 1 MiB. A larger record is a
	// frame of its own.
	FrameBytes int
	// Now is the wall clock for frame headers; default time.Now.
	Now func() time.Time
}
