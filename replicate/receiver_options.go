package replicate

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/snapshot"
	"repld/wal"
)

// ReceiverOptions configures a Receiver.
type ReceiverOptions struct {
	Group string
	Node  string
	Log   *wal.Log
	Fence Fence
	// Applied returns the position of the state. Required; must be cheap.
	Applied func() wal.Position
	// Voter reports whether this node is a data voter, whose log counts for commits and promotions.
	// SetVoter must persist the value before it returns (R11). Both are required.
	Voter    func() bool
	SetVoter func(bool) error
	// OnCommitted is called with the committed LSN, and only while the local log is a prefix of the
	// source's. The LSN never exceeds the local durable LSN and never decreases on one stream. at
	// is the source's wall clock when it reported the LSN. It must not block.
	OnCommitted func(lsn wal.LSN, at time.Time)
	// OnStreaming is called when a follower's log is known to be a prefix of the source's, before
	// the first frame. It is called with "" and 0 whenever no such stream runs any more.
	OnStreaming func(source string, epoch wal.Epoch)
	// BeforeAppend is called with received frames before they are appended and acknowledged.
	BeforeAppend func(frames []*wal.Frame)
	// OnAppended is called with the durable end of the log after each append. It must not block.
	OnAppended func(end wal.Position)
	// OnDiverged is called for each suffix that is saved for removal from the log (R9).
	OnDiverged func(d wal.Diverged)
	// DivergedDir is where suffixes are saved. If a copy would leave fewer than DiskReserve bytes
	// free, the log is neither truncated nor replaced, and Run fails with wal.ErrNotSaved.
	DivergedDir string
	DiskReserve int64

	// A snapshot is received into IncomingDir on FS, and renamed to StagedDir when it is complete.
	FS          vfs.FS
	IncomingDir string
	StagedDir   string
	// SnapshotHeadroom is how many bytes a snapshot must leave free. Otherwise Run fails with
	// snapshot.ErrNoSpace, and the sender is told.
	SnapshotHeadroom int64
	// CatchUpHeadroom returns the same for the frames of a node that copies the log to become a
	// voter, or 0 if there is no limit. It may be nil.
	CatchUpHeadroom func() int64
	// Install replaces this node's state with the snapshot in dir, and resets the log so that
	// Log.End() is m.Position. It must save the records after known, which the new history may lack
	// (wal.SaveOptions.Known, R9). If it is nil, snapshots are refused.
	Install func(ctx context.Context, m snapshot.Manifest, dir string, known wal.LSN) error
	// ReplaceState is used instead of Install if the log contains the snapshot's position. It
	// replaces only the state, with the snapshot in StateDir. The log matches the source's up to
	// known. It is required if Install is set.
	ReplaceState func(m snapshot.Manifest, known wal.LSN) error
	StateDir     string
	// Epochs fetches the epoch history of a source (wal.Log.Epochs). It proves a common prefix even
	// if the logs no longer contain a common position. If it is nil or fails, the whole log is then
	// saved before a snapshot replaces it.
	Epochs func(ctx context.Context, source string) (wal.Epochs, error)
	// MayDiscard is called before the log is cut or replaced, and before each stream begins. common
	// is the last LSN found in the source's log too, 0 if none was. An error ends the stream and
	// leaves log and state unchanged (R23). nil: everything may be discarded.
	MayDiscard func(ctx context.Context, source string, common wal.LSN) error
	// MayReplaceState is called before a snapshot is received, and again before it is installed.
	// An error ends the stream and leaves log and state unchanged. It may be nil.
	MayReplaceState func() error
	// Rewind is called before the log is truncated. The node must apply nothing after to from then
	// on, regardless of earlier OnCommitted calls. Rewind waits for applies in progress and returns
	// the applied position. If it is nil, Applied is used.
	Rewind func(to wal.Position) (applied wal.Position, err error)

	// Rebuild returns why this node needs a snapshot although its log is intact (its state is
	// corrupt), or "" if it does not. It may be nil.
	Rebuild func() string

	// IdleTimeout is how long the source may send nothing, even in the middle of a message (default
	// 10 s).
	IdleTimeout time.Duration
	// WriteTimeout bounds each write (default 10 s).
	WriteTimeout time.Duration
	// BatchBytes bounds the frames that are appended with one fsync (default 8 MiB).
	BatchBytes int
	// MaxFrameBytes bounds a frame (default wal.DefaultMaxFrameBytes).
	MaxFrameBytes uint32
	// Logger (default: discard).
	Logger *slog.Logger
}

// EnsureDefaults sets unset options to their defaults.
func (o *ReceiverOptions) EnsureDefaults() {
	setDefault(&o.IdleTimeout, 10*time.Second)
	setDefault(&o.WriteTimeout, 10*time.Second)
	setDefault(&o.BatchBytes, 8<<20)
	setDefault(&o.MaxFrameBytes, wal.DefaultMaxFrameBytes)
	if o.MayReplaceState == nil {
		o.MayReplaceState = func() error { return nil }
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.OnCommitted == nil {
		o.OnCommitted = func(wal.LSN, time.Time) {}
	}
	if o.OnStreaming == nil {
		o.OnStreaming = func(string, wal.Epoch) {}
	}
	if o.BeforeAppend == nil {
		o.BeforeAppend = func([]*wal.Frame) {}
	}
	if o.OnAppended == nil {
		o.OnAppended = func(wal.Position) {}
	}
	if o.Rebuild == nil {
		o.Rebuild = func() string { return "" }
	}
	if o.Epochs == nil {
		o.Epochs = func(context.Context, string) (wal.Epochs, error) { return wal.Epochs{}, nil }
	}
	if o.MayDiscard == nil {
		o.MayDiscard = func(context.Context, string, wal.LSN) error { return nil }
	}
	if o.OnDiverged == nil {
		o.OnDiverged = func(wal.Diverged) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error for the first missing option.
func (o *ReceiverOptions) Validate() error {
	if err := checkNames(o.Group, o.Node); err != nil {
		return err
	}
	if o.Log == nil || o.Fence == nil || o.Applied == nil || o.Voter == nil || o.SetVoter == nil {
		return errors.New("receiver needs Log, Fence, Applied, Voter and SetVoter")
	}
	if o.DivergedDir == "" {
		return errors.New("receiver needs DivergedDir: a suffix is never truncated without being saved")
	}
	if o.Install != nil && (o.IncomingDir == "" || o.StagedDir == "" || o.ReplaceState == nil || o.StateDir == "") {
		return errors.New("receiver needs IncomingDir, StagedDir, ReplaceState and StateDir to install snapshots")
	}
	return nil
}
