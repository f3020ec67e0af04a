package archiving

import (
	"context"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/origin"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/operate/events"
	"repld/snapshot"
	"repld/wal"
)

// Options hold the dependencies of Archiver, Comparer, Seeder and Shipper.
type Options struct {
	Archive  ArchiveOptions
	Node     string
	Cluster  string
	Group    string
	FS       vfs.FS
	Dir      string // data directory
	Headroom int64  // bytes of disk space that a downloaded backup must leave free

	// HistoryID returns the id of this node's history, "" while it is not known.
	HistoryID func() string
	// History describes the epochs of this node's log, and the consent to data loss in them.
	History func() origin.History
	// Members returns the nodes of the group, including this one.
	Members func() failover.Roster
	// Busy reports whether background work should give way to clients.
	Busy func() bool

	ApplyDelay time.Duration // of this node
	Store      *store.Store
	Committed  CommitTracker
	Fence      *failover.Fence
	Host       Group
	Peers      *peers.Client
	Alarms     *alarms.Registry
	Events     *events.Log
	Logger     *slog.Logger
}

// CommitTracker tracks the committed LSN.
type CommitTracker interface {
	LSN() wal.LSN
	// AdvanceFromActive advances the committed LSN to a value learned from another source.
	AdvanceFromActive(wal.LSN)
}

// Group is the part of the local group that this package uses.
type Group interface {
	Active() bool
	RemoteEpochHolder() string
	Role() failover.Role
	// IsOnHold reports whether an operator has put this node on hold.
	IsOnHold() bool
	// Install replaces the log and the state with a received snapshot.
	Install(m snapshot.Manifest, dir string, known wal.LSN) error
	// DiscardCopy deletes the state of a standby, and its older log.
	DiscardCopy(ctx context.Context, reason string) error
	SetDataVoter(bool) error
	// StreamEnded handles the error that ended a log stream.
	StreamEnded(error)
	// RestartStream ends the log stream from the active and opens a new one.
	RestartStream()
}
