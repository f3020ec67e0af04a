package reshard

import (
	"context"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/pubsub"
	"repld/internal/reshard/protocol"
	"repld/wal"
)

// Options hold the dependencies of a [Service]. All are required.
type Options struct {
	Cluster, Group string
	Sandbox        bool // the fork of a drill, which ignores all marks
	FS             vfs.FS
	MovedFile      string
	Credentials    string // the default of ControlRequest.Credentials
	Logger         *slog.Logger

	Log *wal.Log
	// Acquire returns the applied state, which stays open until release is called.
	Acquire func() (st *kv.Store, release func(), err error)
	// Committed returns a channel that is closed at the next commit. The state may apply it later.
	Committed func() <-chan struct{}
	// Run is writes.Sequencer.RunRestartable. The Sequence is a backend.Freezer.
	Run func(ctx context.Context, fn func(backend.Sequence) error) error
	// SetFrozen is writes.Sequencer.SetFrozen.
	SetFrozen func(frozen bool)

	Active, ConfirmActive func() bool
	Origin                func() protocol.Origin
	// WasCut reports whether the history may have lost committed records since an origin.
	WasCut func(since protocol.Origin) bool
	// FirstAfterCut reports whether the present epoch began with a loss of records or a restore, so
	// that no other active has served since.
	FirstAfterCut func() bool
	// Describe returns this cluster, and the nodes of this group, as this node knows them.
	Describe func() (protocol.Cluster, []protocol.Node)
	// Obstacles lists what the node has against a reshard, such as an import.
	Obstacles func() []string
	FreeBytes func() int64
	Logins    func() protocol.Logins
	Service   func() *protocol.Service // without Users
	Users     func() map[string]string // see protocol.Service.Users
	// Published is pubsub.Hub.WaitMessagesAfter, and Publish delivers to this group's subscribers.
	Published func(context.Context, pubsub.Cursor) ([]*pubsub.Message, pubsub.Cursor)
	Publish   func(channel, payload []byte)
	// IsReplicated reports whether a setting is a replicated CONFIG parameter.
	IsReplicated func(name string) bool

	Connect func(protocol.Cluster) (protocol.Caller, error)
	// GateChanged is called without locks after each change of the gate.
	GateChanged func(*backend.Gate)
	Alarm       func(text string) // "" clears it
	// Step is called before and after each record and each message, with a name such as
	// "source/seal/after". Tests interrupt the protocol there.
	Step func(name string)
}
