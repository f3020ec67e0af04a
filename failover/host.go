package failover

import (
	"context"

	"repld/wal"
)

// Host is the interface through which the Runner controls the node. Methods that take a context may
// block until it ends. The runner calls at most one of them at a time, never on the machine's
// goroutine, and cancels the context when the step times out or the attempt ends. The other methods
// must not block.
type Host interface {
	// Survey queries every configured data node, including this one, without side effects. Nodes
	// that do not respond are returned with Reachable false.
	Survey(ctx context.Context) []Answer
	// StopFollowing ends replication into this node's log. When it returns, nothing but FastForward
	// and StartEpoch moves the log's end.
	StopFollowing(ctx context.Context) error
	// FencePeers asks every other data node to grant epoch to candidate with Fence.Grant. It
	// returns each node's state after the grant, including that of this node, whose grant is
	// persisted before the call. A node that refuses reports its own epoch instead.
	FencePeers(ctx context.Context, epoch wal.Epoch, candidate string, next wal.SyncSet) []Answer
	// FastForward copies records from the node from until the local log is durable up to the given
	// position. The runner restarts the timeout while the heartbeats show that the copy advances.
	// FastForward is not called if this node has the most advanced log.
	FastForward(ctx context.Context, from string, to wal.Position) error
	// StartEpoch starts the log writer, appends the epoch-start record and returns its LSN once it
	// is committed. If start.CutAt is set, it first quarantines (R9) and truncates the log after
	// start.Previous, and appends the records up to CutAt again after the epoch-start record. On
	// error the runner calls StopWriter.
	StartEpoch(ctx context.Context, start wal.EpochStart) (wal.LSN, error)
	// Replay applies everything up to the epoch-start record. It is the last step that may block,
	// so it must also wait until no earlier active can hold a read lease (R14): the runner calls
	// OpenClients as soon as it returns nil. Each call to progress restarts the timeout.
	Replay(ctx context.Context, progress func(string)) error
	// OpenClients lets clients read and write in epoch.
	OpenClients(epoch wal.Epoch)
	// CloseClients rejects new writes and reports the outcome of in-flight writes as unknown (R13).
	CloseClients(reason string)
	// PauseWrites makes new writes wait.
	PauseWrites()
	// ResumeWrites lets waiting writes continue in the same epoch.
	ResumeWrites()
	// Drain waits, with writes paused, until every appended record is committed and is durable on
	// the target node. It returns the end of the log.
	Drain(ctx context.Context, to string) (wal.Position, error)
	// HandOver asks the target node to promote itself, and returns the epoch in which it became
	// active.
	HandOver(ctx context.Context, to string, at wal.Position, reason string) (wal.Epoch, error)
	// StopWriter stops the log writer, if there is one. It is idempotent.
	StopWriter(ctx context.Context) error
	// Follow makes this node a standby of holder. If holder is empty, no active is known and the
	// host must discover it.
	Follow(holder string, epoch wal.Epoch)
	// Exit is called after a storage failure. The node has stepped down and must exit with err
	// (R10).
	Exit(err error)
}
