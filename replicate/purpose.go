package replicate

import (
	"time"

	"repld/wal"
)

// StreamPurpose is the reason why a standby opens a log stream.
type StreamPurpose string

const (
	// Follow streams the log of the active until the stream ends.
	Follow StreamPurpose = "follow"
	// FastForward copies the log of a fenced peer up to a position, before a promotion (R5).
	FastForward StreamPurpose = "fast-forward"
)

// Fence tracks and persists the highest epoch that this node has seen.
type Fence interface {
	// Epoch returns the highest epoch seen.
	Epoch() wal.Epoch
	// Holder returns the holder of Epoch, "" if not known.
	Holder() string
	// Observe persists a higher epoch, or a newer sync set of the same epoch, before it returns
	// (R3). It fails when e is lower than Epoch, or equal with another holder.
	Observe(e wal.Epoch, holder string, sync wal.SyncSet) error
}

// Ack is a standby's report of its progress.
type Ack struct {
	// Durable is the last LSN that the standby has fsynced.
	Durable wal.LSN
	// Applied is the last LSN that the standby has applied to its state.
	Applied wal.LSN
	// Sync is the version of the newest sync set that the standby has persisted.
	Sync uint64
	// Voter is false while the standby's log must not count for commits or promotions (R11).
	Voter bool
	// Counts is true when Durable may be given to CommitRule.Acked: the standby follows this epoch,
	// is a voter, shares our history up to Durable, and has not lost records that it acked before.
	Counts bool
	// Incarnation identifies the standby's data directory.
	Incarnation string
}

// AckRetraction reports that a standby's earlier acks in this epoch are no longer valid (H2, R11).
type AckRetraction struct {
	Had    wal.LSN // LSN that it had acked
	Has    wal.LSN // LSN that it has now
	Reason string
}

// StandbyStatus describes one log stream that is being served.
type StandbyStatus struct {
	Name        string        `json:"name"`
	Incarnation string        `json:"incarnation"`
	Purpose     StreamPurpose `json:"purpose"`
	State       ProgressState `json:"state"`
	Voter       bool          `json:"voter"`
	Counts      bool          `json:"counts"`
	Sent        wal.LSN       `json:"sent"`
	Durable     wal.LSN       `json:"durable"`
	Applied     wal.LSN       `json:"applied"`
	Sync        uint64        `json:"sync_version"`
	// Estimated from the unacknowledged records and their average size.
	BytesBehind int64       `json:"bytes_behind"`
	BytesSent   int64       `json:"bytes_sent"`
	Since       time.Time   `json:"since"`
	LastAck     time.Time   `json:"last_ack"` // zero before the first ack
	Regressed   wal.LSN     `json:"regressed,omitempty"`
	Seeding     *SeedStatus `json:"seeding,omitempty"`
	// Behind is the age of the oldest record that the standby has not acknowledged, or 0.
	Behind time.Duration `json:"behind_ns,omitempty"`
}

// SeedStatus is the progress of a snapshot transfer in bytes. It counts only the files that must be
// sent on this stream.
type SeedStatus struct {
	ID    string `json:"id"`
	Done  int64  `json:"done"`
	Total int64  `json:"total"`
	// Checked counts the bytes that a receiver has verified, including the files that it had.
	Checked int64 `json:"checked,omitempty"`
}

// ReceiverStatus describes the stream that this node receives.
type ReceiverStatus struct {
	Running bool          `json:"running"`
	Purpose StreamPurpose `json:"purpose"`
	Source  string        `json:"source"`
	State   ProgressState `json:"state"`
	Epoch   wal.Epoch     `json:"epoch"`
	// As reported by the source; may exceed the local durable LSN.
	Committed wal.LSN     `json:"committed"`
	End       wal.LSN     `json:"end"`   // last reported end of the source's log
	At        time.Time   `json:"at"`    // the source's wall clock in that report
	Heard     time.Time   `json:"heard"` // local time of the last message
	Seeding   *SeedStatus `json:"seeding,omitempty"`
}
