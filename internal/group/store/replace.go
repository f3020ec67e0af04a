package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/snapshot"
	"repld/wal"
)

// stopApplying has nothing above to applied from now on, before the tail of the log is cut, and returns what is applied.
func (s *Store) stopApplying(to wal.Position) wal.Position {
	s.o.Committed.Rewind(to.LSN)
	defer s.Rest()() // a step that is going on ends
	return s.State.Applied()
}

// Rewind is called before the tail of the log is cut because the new history does not contain it. A state that holds some of that goes back to a checkpoint, if it can.
func (s *Store) Rewind(to wal.Position) (wal.Position, error) {
	if at := s.stopApplying(to); at.LSN <= to.LSN {
		return at, nil
	}
	return s.rewindState(to)
}

// Install replaces log and state by a received snapshot, which lies in dir, complete. Records of the log behind known are saved aside.
func (s *Store) Install(m snapshot.Manifest, dir string, known wal.LSN) error {
	s.o.Logger.Info("installing snapshot", "position", m.Position, "bytes", m.Bytes())
	defer s.Rest()() // until log and state fit together again
	s.cutting.Lock()
	defer s.cutting.Unlock()
	s.o.Marks.Cancel() // they hold snapshots of the state
	s.Ring.Forget(known)
	if err := s.State.Replace(dir, func(at wal.Position) error { return s.resetLog(at, known) }); err != nil {
		err = fmt.Errorf("install snapshot at %s: %w", m.Position, err)
		s.o.Fatal(err) // the state is closed; opening the node again finishes the install
		return err
	}
	s.Ring.Forget(known)
	s.rebuilt()
	s.o.Committed.Reset(m.Position.LSN)
	s.newSnapshots()
	s.Applier.Kick()
	return nil
}

// Replace replaces the state by a received snapshot that lies on the log. The log stays.
func (s *Store) Replace(m snapshot.Manifest, known wal.LSN) error {
	sound := known
	if s.State.Lacking() != "" {
		sound = 0 // what was wrong with the state may be wrong with its checkpoints, one that is being made too
	}
	s.Ring.Forget(sound)
	defer s.Ring.Forget(sound)
	return s.PutBack(s.Path(SeedPart), func() error {
		s.o.Committed.Rewind(known)
		return s.reaches(m.Position)
	})
}

// newSnapshots forgets the checkpoints of the state: a replaced state has another history.
func (s *Store) newSnapshots() {
	s.snapshots.Lock()
	defer s.snapshots.Unlock()
	if s.snapshots.m != nil {
		if err := s.snapshots.m.Close(); err != nil {
			s.o.Logger.Warn("failed to remove checkpoints", "error", err)
		}
	}
	s.snapshots.m = snapshot.NewManager(snapshot.ManagerOptions{
		FS: s.o.FS, Dir: s.Path("checkpoints"), Cluster: s.o.Cluster, Group: s.o.Group, Source: checkpointer{s.State},
		LogStart: func() wal.LSN { return s.Log.Start().LSN }, Logger: s.o.Logger,
	})
}

// Keep has the log keep what somebody needs, as long as the budget allows: needs says from which LSN on, false for nothing. It is called before anything runs.
func (s *Store) Keep(needs func() (wal.LSN, bool)) { s.needs = append(s.needs, needs) }

// Needed is the first LSN that anybody needs from the log, connected standbys and the archive, say, or will need after a snapshot that was made for them.
func (s *Store) Needed() (lsn wal.LSN, ok bool) {
	for _, needs := range s.needs {
		if at, wants := needs(); wants && (!ok || at < lsn) {
			lsn, ok = at, true
		}
	}
	s.snapshots.Lock()
	defer s.snapshots.Unlock()
	if at, kept := s.snapshots.m.Oldest(); kept && (!ok || at+1 < lsn) {
		return at + 1, true
	}
	return lsn, ok
}

// Snapshot makes a checkpoint of the state as it is now.
func (s *Store) Snapshot(ctx context.Context) (*snapshot.Snapshot, error) {
	s.snapshots.Lock()
	m := s.snapshots.m
	s.snapshots.Unlock()
	return m.AcquireNew(ctx)
}

// AcquireID implements replicate.SnapshotSource.
func (s *Store) AcquireID(ctx context.Context, id string, from wal.LSN) (*snapshot.Snapshot, error) {
	s.snapshots.Lock()
	m := s.snapshots.m
	s.snapshots.Unlock()
	return m.AcquireID(ctx, id, from)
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

// SetAside takes the state from its readers and keeps it beside, damaged or not, until another one is installed; the log stays. With ErrBusy it stays as it is: some did not leave in time.
func (s *Store) SetAside(why error) error {
	defer s.Rest()()
	s.o.Marks.Cancel()
	err := s.State.shut()
	if errors.Is(err, ErrBusy) {
		s.State.stay()
		s.Applier.Kick()
		return err
	}
	if err == nil {
		err = s.dropState(why)
	}
	if err != nil {
		err = fmt.Errorf("quarantine the state: %w", err)
		s.o.Fatal(err) // it serves nobody any more, and was not replaced: the next start opens it as it is
		return err
	}
	s.newSnapshots() // none of the state that was wrong is handed out any more
	return nil
}

// EndAt ends the log at a position that the state has not passed. What comes after is saved first (R9).
func (s *Store) EndAt(to wal.Position, save wal.SaveOptions) (wal.Diverged, error) {
	if applied := s.stopApplying(to); applied.LSN > to.LSN {
		return wal.Diverged{}, fmt.Errorf("the state is at LSN %d, past the truncation point %d", applied.LSN, to.LSN)
	}
	save.Dir = s.Path(DivergedDir)
	return s.Log.TruncateTail(to, save)
}

// ReplaceLimit bounds the wait for a new state; the transfer itself goes on, and is the log stream's to bound.
const ReplaceLimit = time.Hour

// AwaitState waits until there is a state, within ReplaceLimit.
func (s *Store) AwaitState(ctx context.Context) error {
	return Await(ctx, func(context.Context) bool { return s.State.Applied().LSN > 0 })
}

// Await is AwaitState for another node's state.
func Await(ctx context.Context, there func(context.Context) bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, ReplaceLimit, fmt.Errorf("no new state was installed within %s", ReplaceLimit))
	defer cancel()
	for !there(ctx) {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("waiting for the new state: %w", context.Cause(ctx))
		}
	}
	return nil
}
