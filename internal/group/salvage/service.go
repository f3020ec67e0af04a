package salvage

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/slots"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/recovery"
	"repld/internal/redis/backend"
	"repld/wal"
)

// Options hold the dependencies of a [Service].
type Options struct {
	Node        string
	Others      func() []string // returns the other data nodes
	FS          vfs.FS
	DivergedDir string // directory of quarantined log ranges
	Log         *wal.Log
	History     recovery.NodeLog
	Applied     func() wal.Position
	Now         func() time.Time // the agreed time
	Peers       *peers.Client
	Group       Group
	Block       *WriteBlock
	Slots       *slots.Set // nil if cluster mode is off
	Logger      *slog.Logger

	Archive   Archive       // nil if the group has none
	HistoryID func() string // returns "" while it is not known
	Restored  bool          // the node has taken part in a restore of the group
	// LogLimit returns how large the log may grow for a salvage.
	LogLimit func(store.SalvageNeed) int64
	// DiskHeadroom is the space that temporary files must leave free, in bytes.
	DiskHeadroom int64
}

// Archive is the archive of the group.
type Archive interface {
	Open(context.Context) (*archive.Archive, error)
	// FirstNeededLSN returns the first record that this node has yet to archive, if it archives.
	FirstNeededLSN() (wal.LSN, bool)
}

// Group is the part of the local group that a salvage uses.
type Group interface {
	Active() bool
	// Submit and Unwatch behave as in backend.Backend.
	Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error))
	Unwatch(w *backend.Watcher)
}

// Service lists and salvages the suffixes of a group, and says what they still need.
type Service struct {
	// PartBytes is how much of a suffix a salvage holds in memory at once. Tests lower it.
	PartBytes int64

	o         Options
	retention rowRetention
	logs      logRetention
	archiving sync.Mutex // held around archiveRemainders
}

// New returns a Service. It looks for suffixes in the archive once it is run.
func New(o Options) *Service {
	sv := &Service{PartBytes: salvageMemory, o: o}
	sv.retention.wanted = make(chan struct{})
	return sv
}
