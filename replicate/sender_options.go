package replicate

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"repld/internal/base/quiesce"
	"repld/snapshot"
	"repld/wal"
)

// SnapshotSource provides snapshots for seeding standbys. *snapshot.Manager implements it.
type SnapshotSource interface {
	// AcquireID returns the snapshot with the given id if it still exists and is not older than LSN
	// from, and otherwise a recent one.
	AcquireID(ctx context.Context, id string, from wal.LSN) (*snapshot.Snapshot, error)
}

// SenderOptions configures a Sender.
type SenderOptions struct {
	Group string
	Node  string
	Log   *wal.Log
	Fence Fence
	// Snapshots seeds standbys that cannot catch up from the log. If it is nil, they are refused
	// with CodeSnapshot.
	Snapshots SnapshotSource
	// Committed returns the committed LSN as known here. Required; must be cheap.
	Committed func() wal.LSN
	// MayServe returns an error if this node must not serve a stream with that purpose now. It is
	// called at the start of a stream and before each heartbeat. Required; must be cheap.
	MayServe func(p StreamPurpose) error
	// OnAck is called from the stream's reading goroutine for each ack. It must not block.
	OnAck func(standby string, a Ack)
	// OnRegress is called when acks reported through OnAck are no longer valid, before the stream's
	// next OnAck. It should call CommitRule.Forget for the standby, and must not block.
	OnRegress func(standby string, r AckRetraction)
	// OnStale is called when a peer reports a newer epoch, so this node must step down (R15). It
	// must not block.
	OnStale func(e wal.Epoch, holder string)
	// OnSetBack is called when a standby's log proves that this node has lost records of its own
	// epoch in a VM rollback (see Progress.Forgot). The node must stop committing, and its log must
	// no longer count (R11).
	OnSetBack func(why error)
	// WasActive reports whether this node was the active of epoch e, in this process run or an
	// earlier one. It must be cheap. The default always returns false.
	WasActive func(e wal.Epoch) bool

	// Heartbeat is the interval between heartbeats (default 100 ms).
	Heartbeat time.Duration
	// Bell is the group's activity signal. Heartbeats are 2 s apart while the group is quiesced
	// (default: never quiesced).
	Bell *quiesce.Signal
	// CommitDelay is how long a new committed LSN may wait to be piggybacked on a frame (default 2
	// ms).
	CommitDelay time.Duration
	// WriteTimeout bounds each write of up to 256 KiB (default 10 s). A standby that does not read
	// that long loses its session.
	WriteTimeout time.Duration
	// AnswerTimeout limits the wait for a standby's response (default 30 s). InstallTimeout applies
	// instead while it installs a snapshot (default 30 min), plus a second for each 4 MiB of it.
	AnswerTimeout, InstallTimeout time.Duration
	// BatchBytes is how much is coalesced into one write (default 256 KiB).
	BatchBytes int
	// BulkRate limits snapshot and catch-up traffic across all streams, in bytes per second. With
	// 0, the rate adapts: it yields to clients, but stays above their write rate.
	BulkRate int64
	// BulkBacklog is how far a standby must be behind for its frames to count as bulk, in bytes
	// (default 8 MiB).
	BulkBacklog int64
	// MaxStreams bounds the streams served at a time (default 64).
	MaxStreams int
	// Logger (default: discard).
	Logger *slog.Logger
}

// EnsureDefaults sets unset options to their defaults.
func (o *SenderOptions) EnsureDefaults() {
	setDefault(&o.Heartbeat, 100*time.Millisecond)
	setDefault(&o.CommitDelay, 2*time.Millisecond)
	setDefault(&o.WriteTimeout, 10*time.Second)
	setDefault(&o.AnswerTimeout, 30*time.Second)
	setDefault(&o.InstallTimeout, 30*time.Minute)
	setDefault(&o.BatchBytes, 256<<10)
	setDefault(&o.BulkBacklog, 8<<20)
	setDefault(&o.MaxStreams, 64)
	if o.OnAck == nil {
		o.OnAck = func(string, Ack) {}
	}
	if o.OnRegress == nil {
		o.OnRegress = func(string, AckRetraction) {}
	}
	if o.OnSetBack == nil {
		o.OnSetBack = func(error) {}
	}
	if o.WasActive == nil {
		o.WasActive = func(wal.Epoch) bool { return false }
	}
	if o.OnStale == nil {
		o.OnStale = func(wal.Epoch, string) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error for the first missing option.
func (o *SenderOptions) Validate() error {
	if err := checkNames(o.Group, o.Node); err != nil {
		return err
	}
	if o.Log == nil || o.Fence == nil || o.Committed == nil || o.MayServe == nil {
		return errors.New("sender needs Log, Fence, Committed and MayServe")
	}
	return nil
}
