package failover

import "repld/wal"

// Action is an output of the Machine that the caller must execute. An action with an attempt number
// is completed by an event with the same number.
type Action interface{ action() }

// Asynchronous actions.
type (
	// Survey queries the state of all data nodes. It has no side effects.
	Survey struct{ Attempt uint64 }
	// AcquireToken replaces the token if its revision is still Rev, then grants the epoch to this
	// node (R3).
	AcquireToken struct {
		Attempt uint64
		Rev     uint64
		Record  Record
		First   bool // the group is new: store the epoch first; see [Answer.FirstEpoch]
	}
	// FencePeers stops following the active and asks every peer to grant the epoch.
	FencePeers struct {
		Attempt uint64
		Epoch   wal.Epoch
		Next    wal.SyncSet
	}
	// FastForward copies the missing records from the most advanced log.
	FastForward struct {
		Attempt uint64
		From    string
		To      wal.Position
	}
	// StartEpoch starts the writer and commits the epoch-start record.
	StartEpoch struct {
		Attempt uint64
		Start   wal.EpochStart
	}
	// Replay applies the committed records that have not been applied yet.
	Replay struct{ Attempt uint64 }
	// Drain waits until all writes are committed and durable on To.
	Drain struct {
		Attempt uint64
		To      string
	}
	// HandOver asks node To to promote itself.
	HandOver struct {
		Attempt uint64
		To      string
		At      wal.Position
		Reason  string
	}
	// StopWriter stops the log writer.
	StopWriter struct{ Attempt uint64 }
	// Cancel cancels all running actions of the attempt.
	Cancel struct{ Attempt uint64 }
)

// Synchronous actions.
type (
	// OpenClients lets clients write.
	OpenClients struct{ Epoch wal.Epoch }
	// CloseClients rejects new writes and reports the outcome of in-flight writes as unknown (R13).
	CloseClients struct{ Reason string }
	// PauseWrites makes new writes wait.
	PauseWrites struct{}
	// ResumeWrites ends PauseWrites.
	ResumeWrites struct{}
	// FollowActive makes this node a standby of Node. An empty Node means that no active is known.
	FollowActive struct {
		Node  string
		Epoch wal.Epoch
	}
	// Exit terminates the node after a storage failure (R10).
	Exit struct{ Err error }
	// Report delivers the result of the request with the given ID.
	Report struct {
		ID     uint64
		Result Result
		Err    error
	}
	// Tell sends a progress message to the requester.
	Tell struct {
		ID   uint64
		Text string
	}
	// RoleChanged is logged and published.
	RoleChanged struct{ RoleChange }
	// Ignored logs that an event was dropped, and why.
	Ignored struct {
		Event  Event
		Reason string
	}
)

func (Survey) action()       {}
func (AcquireToken) action() {}
func (FencePeers) action()   {}
func (FastForward) action()  {}
func (StartEpoch) action()   {}
func (Replay) action()       {}
func (Drain) action()        {}
func (HandOver) action()     {}
func (StopWriter) action()   {}
func (Cancel) action()       {}
func (OpenClients) action()  {}
func (CloseClients) action() {}
func (PauseWrites) action()  {}
func (ResumeWrites) action() {}
func (FollowActive) action() {}
func (Exit) action()         {}
func (Report) action()       {}
func (Tell) action()         {}
func (RoleChanged) action()  {}
func (Ignored) action()      {}
