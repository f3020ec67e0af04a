package copies

import (
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/operate/events"
	"repld/snapshot"
	"repld/wal"
)

// Options are what the archive's services need of their node.
type Options struct {
	Archive ArchiveOptions
	Node    string
	Cluster string
	Group   string
	FS      vfs.FS
	Dir     string // of the node
	Reserve int64  // bytes of the disk that stay free

	// HistoryID returns the id of this node's history, "" while it is not known.
	HistoryID func() string

	ApplyDelay time.Duration // of this node
	Store      *store.Store
	Committed  Committed
	Fence      *failover.Fence
	Host       Group
	Peers      *peers.Others
	Alarms     *alarms.Board
	Events     *events.Log
	Logger     *slog.Logger
}

// Committed is how far the log is committed.
type Committed interface {
	LSN() wal.LSN
	// Learned is told what of the log is committed by somebody else's word.
	Learned(wal.LSN)
}

// Group is the group on this node.
type Group interface {
	Active() bool
	OtherHolder() string
	Role() failover.Role
	// Held reports whether a person keeps the state where it is.
	Held() bool
	// Install has a received snapshot replace log and state.
	Install(m snapshot.Manifest, dir string, known wal.LSN) error
	SetVoter(bool) error
	// StreamEnded looks at why following ended.
	StreamEnded(error)
	// RestartStream ends the log stream from the active and opens a new one.
	RestartStream()
}
