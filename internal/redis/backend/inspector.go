package backend

import (
	"time"

	"repld/internal/kv"
	"repld/wal"
)

// Inspector describes this node's copy of a group, whatever its role and whether or not it has a
// quorum. Its methods wait neither for other nodes nor for the sequencer lock.
type Inspector interface {
	// Details returns the part of the status that is too rarely needed to be in [Status].
	Details() Details
	// LocalView returns the applied state, which may be stale. It serves statistics, never the data
	// of clients. The caller closes it.
	LocalView(now time.Time) (LocalView, error)
}

// LocalView is the view that an [Inspector] returns.
type LocalView interface {
	kv.View
	ExpiryStats(stop func() error) ([kv.Databases]kv.ExpiryStats, error)
	Close() error
}

// Details supplements a [Status].
type Details struct {
	Loading       bool // reads get LOADING
	DiskFull      bool // writes are refused for lack of space
	SwitchingOver bool // writes wait for a switchover
	Electable     bool // this standby may be promoted automatically
	Priority      int  // failover.priority
	WatchedKeys   int

	LogStart      wal.LSN   // the first record in the log
	LogBudget     int64     // bytes
	PreviousEpoch wal.Epoch // the one before the log's last epoch; 0 if none is known
	EpochStart    wal.LSN   // the first record after PreviousEpoch

	Totals
}

// Totals are counters since the node started.
type Totals struct {
	ExpiredKeys, ExpiredFields, EvictedKeys uint64
	// Standbys that got a snapshot; that continued their own log; that had one but could not.
	FullSyncs, PartialSyncs, FailedPartialSyncs uint64
	ReplicationInput, ReplicationOutput         uint64 // bytes
}

// Since returns the increase of each counter.
func (t Totals) Since(base Totals) Totals {
	return Totals{
		t.ExpiredKeys - base.ExpiredKeys, t.ExpiredFields - base.ExpiredFields, t.EvictedKeys - base.EvictedKeys,
		t.FullSyncs - base.FullSyncs, t.PartialSyncs - base.PartialSyncs, t.FailedPartialSyncs - base.FailedPartialSyncs,
		t.ReplicationInput - base.ReplicationInput, t.ReplicationOutput - base.ReplicationOutput,
	}
}

// MaxMemory returns [kv.SizeLimit.MaxMemory] of the group's limit.
func (s *Status) MaxMemory(database int) (int64, kv.EvictionPolicy) {
	if s.Size == nil {
		return 0, kv.NoEviction
	}
	return s.Size().Limit.MaxMemory(database)
}
