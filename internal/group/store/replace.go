package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/stall"
	"repld/snapshot"
	"repld/wal"
)

// stopApplying prevents records after to from being applied, and returns the applied position. It
// is called before the log tail is truncated.
func (s *Store) stopApplying(to wal.Position) wal.Position {
	s.o.Committed.Rewind(to.LSN)
	defer s.PauseApplier()() // wait for a running step
	return s.State.Applied()
}

// Rewind is called before a log tail that is not in the new history is truncated. If the state
// contains effects of that tail, Rewind restores an earlier checkpoint if possible.
func (s *Store) Rewind(to wal.Position) (wal.Position, error) {
	if err := s.CheckReplaceable(); err != nil && s.State.Applied().LSN > to.LSN {
		return wal.Position{}, err // keep the committed LSN and the checkpoints too
	}
	if at := s.stopApplying(to); at.LSN <= to.LSN {
		return at, nil
	}
	return s.rewindState(to)
}

// InstallSnapshot replaces the log and the state with the complete snapshot in dir. Log records
// after known are quarantined, and the checkpoints are dropped.
func (s *Store) InstallSnapshot(m snapshot.Manifest, dir string, known wal.LSN) error {
	s.o.Logger.Info("installing snapshot", "position", m.Position, "bytes", m.Bytes())
	defer s.PauseApplier()() // until the log and the state match again
	s.truncateMu.Lock()
	defer s.truncateMu.Unlock()
	if err := s.CheckReplaceable(); err != nil {
		return errors.Join(err, s.discardStaged(dir))
	}
	s.o.Marks.Cancel() // marks hold snapshots of the state
	s.Applier.completeAt.Store(unknownEnd)
	err := errors.Join(s.DropCheckpoints(), s.markIncomplete())
	if err == nil {
		err = s.State.Replace(dir, func(at wal.Position) error { return s.resetLog(at, known) })
	}
	if err != nil {
		err = fmt.Errorf("install snapshot at %s: %w", m.Position, err)
		s.o.Fatal(err) // opening the node again finishes the install
		return err
	}
	s.Ring.Forget(0) // one may have begun meanwhile
	s.removeDamagedStates()
	s.o.Committed.Reset(m.Position.LSN)
	s.resetSnapshots()
	s.Applier.Kick()
	return nil
}

// ReplaceState replaces the state with a received snapshot whose position is in the log. The log is
// unchanged.
func (s *Store) ReplaceState(m snapshot.Manifest, known wal.LSN) error {
	if err := s.Log.VerifySkipped(m.Position.LSN); err != nil {
		return err
	}
	return s.AdoptState(s.Path(SeedStagingDir), func() error {
		s.o.Committed.Rewind(known)
		return s.checkOnLocalLog(m.Position)
	})
}

// resetSnapshots discards the cached snapshots, because a replaced state has a different history.
func (s *Store) resetSnapshots() {
	s.snapshots.Lock()
	defer s.snapshots.Unlock()
	if s.snapshots.m != nil {
		if err := s.snapshots.m.Close(); err != nil {
			s.o.Logger.Warn("failed to remove checkpoints", "error", err)
		}
	}
	s.snapshots.m = snapshot.NewManager(snapshot.ManagerOptions{
		FS: s.o.FS, Dir: s.Path(datadir.Checkpoints), Cluster: s.o.Cluster, Group: s.o.Group,
		Source: markingCheckpointer{checkpointer{s.State}}, Ring: s.Ring,
		OnProgress: s.onSnapshotHashed,
		LogStart:   func() wal.LSN { return s.Log.Start().LSN }, Logger: s.o.Logger,
	})
}

// RetainLogFor registers a consumer for which the log is retained, within the budget. needs returns
// the first LSN that the consumer needs, or false for none. Call RetainLogFor before the store
// runs.
func (s *Store) RetainLogFor(needs func() (wal.LSN, bool)) { s.needs = append(s.needs, needs) }

// TrimEarlyIf lets a full disk trim the log below its budget while needsKnown reports that every
// node and archive that may need records is among the consumers. Call it before the store runs.
func (s *Store) TrimEarlyIf(needsKnown func() bool) { s.retention.needsKnown = needsKnown }

// FirstNeededLSN returns the first LSN that any consumer, such as a standby or the archiver, needs
// now or will need after installing its snapshot.
func (s *Store) FirstNeededLSN() (lsn wal.LSN, ok bool) {
	for _, needs := range s.needs {
		if at, wants := needs(); wants && (!ok || at < lsn) {
			lsn, ok = at, true
		}
	}
	if at, kept := s.oldestSnapshot(); kept && (!ok || at+1 < lsn) {
		return at + 1, true
	}
	return lsn, ok
}

// oldestSnapshot returns the lowest LSN of the snapshots that are in use, if any are.
func (s *Store) oldestSnapshot() (wal.LSN, bool) {
	s.snapshots.Lock()
	defer s.snapshots.Unlock()
	return s.snapshots.m.Oldest()
}

// Snapshot makes a checkpoint of the state as it is now.
func (s *Store) Snapshot(ctx context.Context) (*snapshot.Snapshot, error) {
	s.snapshots.Lock()
	m := s.snapshots.m
	s.snapshots.Unlock()
	return m.AcquireNew(ctx)
}

// HashSteps returns a counter that grows while a snapshot is being made.
func (s *Store) HashSteps() int64 { return s.hashSteps.Load() }

func (s *Store) onSnapshotHashed(p snapshot.Progress) {
	s.hashSteps.Add(1)
	s.hashedBytes.Store(p.Done)
}

// SnapshotWork returns a number that rises while this node hashes a snapshot or a checkpoint, or
// removes the state that a snapshot replaces. It falls when the hashing starts over.
func (s *Store) SnapshotWork() int64 { return s.hashedBytes.Load() + s.State.removedFiles.Load() }

// AcquireID implements replicate.SnapshotSource. It does not reuse a snapshot from before the state
// was marked as wrong, or before that mark was removed. Except to resume a transfer, it does not
// reuse one from before the state shrank either, because the standby may lack the space.
func (s *Store) AcquireID(ctx context.Context, id string, from wal.LSN) (*snapshot.Snapshot, error) {
	s.snapshots.Lock()
	m := s.snapshots.m
	s.snapshots.Unlock()
	snap, err := m.AcquireID(ctx, id, from)
	if err == nil && snap.Manifest().ID != id && s.State.hasShrunkSince(snap.Manifest()) {
		snap.Release()
		snap, err = m.AcquireNew(ctx)
	}
	for err == nil && !s.State.hasSameVerdict(snap.Manifest()) {
		snap.Release()
		snap, err = m.AcquireNew(ctx)
	}
	return snap, err
}

// hasShrunkSince reports whether the state's files are clearly smaller than those of a snapshot.
func (s *State) hasShrunkSince(m snapshot.Manifest) bool {
	st, err := s.Acquire()
	if err != nil {
		return false
	}
	defer s.Release()
	return m.Bytes()-int64(st.Metrics().DiskBytes) > max(m.Bytes()/16, 1<<20)
}

// checkpointer is the snapshot.Source of a state that may be replaced.
type checkpointer struct{ state *State }

// Checkpoint implements snapshot.Source.
func (c checkpointer) Checkpoint(dir string) (wal.Position, error) {
	st, err := c.state.Acquire()
	if err != nil {
		return wal.Position{}, err
	}
	defer c.state.Release()
	return st.Checkpoint(dir)
}

// QuarantineState closes the state and keeps its files, damaged or not, until another state is
// installed. The log is unchanged. If readers do not finish in time, it returns ErrBusy and changes
// nothing. The same goes for ErrHeld.
func (s *Store) QuarantineState(why error) error {
	defer s.PauseApplier()()
	if s.Applier.held.Load() { // the caller may already have marked the state as missing
		return ErrHeld
	}
	s.o.Marks.Cancel()
	err := s.State.drainAndClose()
	if errors.Is(err, ErrBusy) {
		s.State.cancelClose()
		s.Applier.Kick()
		return err
	}
	if err == nil {
		err = s.dropState(why)
	}
	if err != nil {
		err = fmt.Errorf("quarantine the state: %w", err)
		s.o.Fatal(err) // the state is closed but not replaced; the next start reopens it
		return err
	}
	s.resetSnapshots() // stop serving snapshots of the bad state
	return nil
}

// TruncateAt truncates the log at a position that the state has not passed. The later records are
// quarantined first (R9).
func (s *Store) TruncateAt(to wal.Position, save wal.SaveOptions) (wal.Diverged, error) {
	if applied := s.stopApplying(to); applied.LSN > to.LSN {
		return wal.Diverged{}, fmt.Errorf("the state is at LSN %d, past the truncation point %d", applied.LSN, to.LSN)
	}
	save.Dir = s.Path(DivergedDir)
	return s.Log.TruncateTail(to, save)
}

// IncomingBytes returns how much of a peer's snapshot is on this node's disk.
func (s *Store) IncomingBytes() int64 { return durable.DirBytes(s.o.FS, s.Path(datadir.Incoming)) }

// transferStallLimit allows for the steps in which nothing arrives: the sender hashes its tables, a
// receiver that resumes checks its files, and a failed attempt is followed by a pause.
const transferStallLimit = time.Hour

// WhileReceiving returns a context that ends when a node's [Store.IncomingBytes] have stopped
// growing. The transfer itself continues, subject to the log stream's timeouts.
func WhileReceiving(ctx context.Context, incoming func(context.Context) int64) (_ context.Context, stop func()) {
	cause := fmt.Errorf("the transfer of the snapshot has made no progress for %s: "+
		"see replctl status, then run replctl reseed on the receiving node to wait for it", transferStallLimit)
	return stall.Watch(ctx, transferStallLimit, cause, incoming)
}
