package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/sleep"
	"repld/internal/operate/admin"
	"repld/wal"
)

// ReplaceCheckpoints takes a checkpoint and reads all its rows. It then durably removes all earlier
// checkpoints and snapshots, and waits up to patience for those that are in use.
func (s *Store) ReplaceCheckpoints(ctx context.Context, patience time.Duration) error {
	if err := s.awaitDigest(ctx, s.Ring.Replace); err != nil {
		return err
	}
	if err := sleep.Until(ctx, patience, s.checkNoDroppedCheckpoints); err != nil {
		return err
	}
	return sleep.Until(ctx, patience, s.removeSnapshots)
}

func (s *Store) checkNoDroppedCheckpoints() error {
	var kept []string
	for _, c := range s.Ring.List() {
		kept = append(kept, s.o.FS.PathBase(c.Dir))
	}
	return s.checkHasOnly(ringName, kept)
}

func (s *Store) removeSnapshots() error {
	s.snapshots.Lock()
	defer s.snapshots.Unlock()
	if err := s.snapshots.m.RemoveUnused(); err != nil {
		return err
	}
	return s.checkHasOnly(datadir.Checkpoints, nil)
}

// ErrCheckpointInUse means that a checkpoint or snapshot cannot be removed yet.
var ErrCheckpointInUse = errors.New("an older checkpoint is still in use")

// checkHasOnly makes sure that a directory has no other entries, also after a crash.
func (s *Store) checkHasOnly(dir string, allowed []string) error {
	names, err := s.o.FS.List(s.Path(dir))
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.Contains(allowed, name) {
			return fmt.Errorf("%w: %s", ErrCheckpointInUse, s.o.FS.PathJoin(s.Path(dir), name))
		}
	}
	return errors.Join(durable.SyncDir(s.o.FS, s.Path(dir)), durable.SyncDir(s.o.FS, s.o.Dir))
}

// JobNeeds returns the log that the running and pending jobs of this node need.
func (s *Store) JobNeeds() (needs []admin.LogNeed) {
	if after, ok := s.retention.seedingNeeds(); ok {
		needs = append(needs, admin.LogNeed{After: after, By: "a copy that is being seeded"})
	}
	if after, ok := s.oldestSnapshot(); ok {
		needs = append(needs, admin.LogNeed{After: after, By: "a snapshot that is being sent"})
	}
	for _, salvage := range s.retention.salvage {
		if need, ok := salvage(); ok {
			needs = append(needs, admin.LogNeed{After: need.After, By: "a salvage or a restore of keys"})
		}
	}
	return needs
}

// EraseLog removes the segments up to lsn, whatever the budget, and the frames that recycling has
// left in others. It keeps what the state and [Store.JobNeeds] need. The caller answers for the
// standbys and the archive, and must have called [wal.Log.Cut].
func (s *Store) EraseLog(lsn wal.LSN) error {
	for _, need := range s.JobNeeds() {
		lsn = min(lsn, need.After)
	}
	if _, err := s.retention.truncate(lsn); err != nil {
		return err
	}
	return s.Log.EraseStaleFrames()
}
