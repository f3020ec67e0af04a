package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/kv"
	"repld/internal/operate/events"
	"repld/snapshot"
	"repld/wal"
)

// Subdirectories of the group: the checkpoint ring, the state that is about to replace the current
// one (see SwapState), and the directories in which that state is built.
const (
	ringName          = datadir.Ring
	replacementDir    = datadir.Replacement
	rewindStagingDir  = replacementDir + ".ring"    // from a checkpoint
	ArchiveStagingDir = replacementDir + ".archive" // from the archive
	SeedStagingDir    = replacementDir + ".seed"    // from the active
)

// checkpointRate is the default read rate, in bytes per second, for the digests and hashes of
// checkpoints that nobody waits for.
const checkpointRate = 32 << 20

// openCheckpointRing opens the checkpoint ring. It drops checkpoints that are not in the log's
// history, which may have been truncated since they were taken.
func (s *Store) openCheckpointRing() (err error) {
	rate := cmp.Or(s.o.DigestRate, checkpointRate)
	c := s.o.Checkpoints
	s.Ring, err = snapshot.OpenRing(snapshot.RingOptions{
		FS: s.o.FS, Dir: s.Path(ringName), Live: s.Path(datadir.State),
		Cluster: s.o.Cluster, Group: s.o.Group, Source: refusingCheckpointer{checkpointer{s.State}},
		Count: c.Count, Age: c.Age, Bytes: int64(c.Bytes), Rate: rate, Logger: s.o.Logger,
		Needed: s.neededCheckpoints,
		Digest: func(ctx context.Context, dir string) (wal.Hash, int64, error) {
			rate := rate
			if s.awaitedDigests.Load() > 0 {
				rate = s.o.DigestRate
			}
			d, keys, err := kv.DigestDir(ctx, s.o.FS, dir, rate)
			return d.Hash, keys, err
		},
	})
	if err != nil {
		return err
	}
	if s.State.Wrong() {
		return s.DropCheckpoints()
	}
	start, end := s.Log.Start().LSN, s.Log.End().LSN
	s.Ring.Keep(func(m snapshot.Manifest) bool {
		unread := m.Position.LSN < s.Recovery.Skipped // rewindState compares it before any use
		return unread || m.Position.LSN < start || (m.Position.LSN <= end && s.OnLocalLog(m.Position))
	})
	return nil
}

// DropCheckpoints durably removes all checkpoints. Rewinds and restores trust them, so they must go
// before the evidence that their state was wrong or damaged does.
func (s *Store) DropCheckpoints() error {
	if s.Ring != nil {
		return s.Ring.ForgetAll()
	}
	fs, dir := s.o.FS, s.Path(ringName) // it stays, because it may be a mount point
	names, err := fs.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		err = errors.Join(err, fs.RemoveAll(fs.PathJoin(dir, name)))
	}
	if err != nil {
		return fmt.Errorf("drop checkpoints: %w", err)
	}
	return durable.SyncDir(fs, dir)
}

// dropCheckpointsIfReplacing drops the checkpoints if a crash has interrupted a replacement of the
// state, because the reason for that replacement is no longer known.
func (s *Store) dropCheckpointsIfReplacing() error {
	for _, name := range []string{datadir.NewState, replacementDir} {
		found, err := durable.Exists(s.o.FS, s.Path(name))
		if err != nil {
			return err
		}
		if found {
			return s.DropCheckpoints()
		}
	}
	return nil
}

// CreateCheckpoint creates a checkpoint for a caller who waits. Only a configured rate slows it.
func (s *Store) CreateCheckpoint(ctx context.Context) error {
	if s.o.DigestRate == 0 {
		defer s.Ring.LiftRate()()
	}
	_, err := s.Ring.Create(ctx)
	return err
}

// CreateCheckpointWithDigest is like [Store.CreateCheckpoint], and also waits for the digest. It
// interrupts the digests that run in the background, and requests them again.
func (s *Store) CreateCheckpointWithDigest(ctx context.Context) error {
	return s.awaitDigest(ctx, s.Ring.Take)
}

// awaitDigest runs a creation with a digest at full speed, ahead of the digests in the background.
func (s *Store) awaitDigest(
	ctx context.Context, create func(context.Context) (snapshot.Checkpoint, error),
) error {
	if s.o.DigestRate == 0 {
		defer s.Ring.LiftRate()()
	}
	defer s.RequestDigests()
	s.awaitedDigests.Add(1)
	defer s.awaitedDigests.Add(-1)
	if stop := s.stopDigests.Load(); stop != nil {
		(*stop)()
	}
	_, err := create(ctx)
	return err
}

// OnLocalLog reports whether this node's log contains position p.
func (s *Store) OnLocalLog(p wal.Position) bool {
	at, err := s.Log.PositionAt(p.LSN)
	return err == nil && at == p
}

// RunCheckpoints takes checkpoints periodically until ctx is done.
func (s *Store) RunCheckpoints(ctx context.Context) error {
	defer s.Ring.Close()
	every := s.o.Checkpoints.Every
	if every <= 0 {
		<-ctx.Done()
		return nil
	}
	t := time.NewTimer(s.firstCheckpointDelay(every))
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		// Skip the checkpoint if the state is missing or wrong, or disk space is low. Each is
		// reported elsewhere.
		if s.State.MissingReason() == "" && !s.State.Wrong() && !s.diskLow.Load() {
			if _, err := s.Ring.Create(ctx); err != nil && ctx.Err() == nil {
				s.o.Logger.Warn("failed to create a checkpoint", "error", err)
			}
		}
		s.Ring.Trim(time.Now())
		t.Reset(every)
	}
}

// RequestDigests has [Store.RunDigests] add the digests that checkpoints lack. A digest reads all
// rows, so scheduled checkpoints have none until someone lists them.
func (s *Store) RequestDigests() {
	select {
	case s.digestsWanted <- struct{}{}:
	default:
	}
}

// RunDigests serves [Store.RequestDigests] until ctx is done.
func (s *Store) RunDigests(ctx context.Context) error {
	for {
		select {
		case <-s.digestsWanted:
		case <-ctx.Done():
			return nil
		}
		round, stop := context.WithCancel(ctx)
		s.stopDigests.Store(&stop)
		if err := s.Ring.AddDigests(round); err != nil && round.Err() == nil {
			s.o.Logger.Warn("failed to compute the digest of a checkpoint", "error", err)
		}
		stop()
	}
}

// firstCheckpointDelay returns the time until this process takes its first checkpoint. It takes the
// newest checkpoint from before the restart into account.
func (s *Store) firstCheckpointDelay(every time.Duration) time.Duration {
	if all := s.Ring.List(); len(all) > 0 {
		return min(every, max(time.Second, every-time.Since(all[0].Created)))
	}
	if s.o.Alone && s.Log.Start().LSN > 0 { // as after an import: nothing else can undo a mistake
		return 0
	}
	return min(every, time.Minute)
}

// rewindState rewinds a state that has effects after to, the last position shared with the new
// history. It restores the newest checkpoint at or before to that the log still reaches, and the
// records in between are applied again (R15). It returns the resulting applied position. If that is
// still after to, a peer's snapshot is required.
//
// The caller truncates the log afterwards. A crash in between leaves a complete state.back, which
// the next start installs. The log is then ahead of the state, which is normal.
func (s *Store) rewindState(to wal.Position) (wal.Position, error) {
	s.Ring.Forget(to.LSN)
	for {
		start := s.Log.Start().LSN
		held, ok := s.Ring.Acquire(func(m snapshot.Manifest) bool { return m.Position.LSN >= start && s.OnLocalLog(m.Position) })
		if !ok {
			return s.State.Applied(), nil
		}
		err := s.RestoreCheckpoint(held)
		if errors.Is(err, wal.ErrCorrupt) && s.Log.Damage() != nil {
			held.Release()
			return s.State.Applied(), nil // the checkpoint is good, but the log after it is not
		}
		if err != nil && !errors.Is(err, ErrHeld) {
			s.o.Logger.Warn("failed to rewind to a checkpoint", "id", held.Manifest().ID, "error", err)
			held.Drop()
		}
		held.Release()
		if err == nil {
			s.Ring.Forget(to.LSN)
			return s.State.Applied(), nil
		}
		if errors.Is(err, ErrRewind) || errors.Is(err, ErrHeld) {
			return wal.Position{}, err
		}
	}
}

// ErrRewind wraps errors that occur after the point of no return. The node stops, and its next
// start finishes the replacement.
var ErrRewind = errors.New("state replacement did not finish")

// RestoreCheckpoint replaces the state with a checkpoint.
func (s *Store) RestoreCheckpoint(held *snapshot.PinnedCheckpoint) error {
	m, began := held.Manifest(), time.Now()
	// A rollback may be waiting for this node.
	held.OnChecked(func(n int) { s.hashedBytes.Add(int64(n)) })
	if err := held.Check(context.Background()); err != nil {
		return err
	}
	if err := s.Log.VerifySkipped(m.Position.LSN); err != nil {
		return err
	}
	fs, part := s.o.FS, s.Path(rewindStagingDir)
	if err := fs.RemoveAll(part); err != nil {
		return err
	}
	if err := held.Fork(part); err != nil {
		return err
	}
	if at, err := kv.ReadPosition(fs, part); err != nil || at != m.Position {
		return errors.Join(fmt.Errorf("checkpoint holds %s, its manifest says %s (%v)", at, m.Position, err), fs.RemoveAll(part))
	}
	if err := s.State.copyWrongTo(part); err != nil { // the fault may be older than the checkpoint
		return errors.Join(err, fs.RemoveAll(part))
	}
	before := s.State.Applied()
	err := s.SwapState(part, func() error { return s.checkOnLocalLog(m.Position) })
	if err != nil {
		return errors.Join(err, fs.RemoveAll(part))
	}
	s.o.Logger.Info("state rewound to a checkpoint", "id", m.ID, "position", m.Position.String(), "before", before.String(), "duration", time.Since(began))
	s.o.Events.Record(events.Snapshot, "state rewound to a checkpoint", slog.Any("position", m.Position), slog.Any("before", before))
	s.Applier.Kick()
	return nil
}

// checkOnLocalLog returns an error unless the log contains the position.
func (s *Store) checkOnLocalLog(at wal.Position) error {
	if !s.OnLocalLog(at) {
		return fmt.Errorf("%s is not in this node's log, which starts after LSN %d and ends at %s", at, s.Log.Start().LSN, s.Log.End())
	}
	return nil
}

// SwapState replaces the group's state with the one in directory part, which must be complete and
// belong to this log's history. The log is unchanged. validate is called while applying, installing
// and trimming are blocked; if it fails, nothing is changed. An error that wraps ErrRewind occurred
// after the point of no return.
func (s *Store) SwapState(part string, validate func() error) error {
	fs, whole := s.o.FS, s.Path(replacementDir)
	defer s.PauseApplier()() // until the new state is open
	s.truncateMu.Lock()
	defer s.truncateMu.Unlock()
	if err := s.CheckReplaceable(); err != nil {
		return errors.Join(err, fs.RemoveAll(part))
	}
	if err := validate(); err != nil {
		return err
	}
	if err := s.markIncomplete(); err != nil {
		return err
	}
	s.Applier.moveCompleteAt(s.o.Committed.LSN())
	if err := fs.Rename(part, whole); err != nil {
		return err
	}
	err := durable.SyncDir(fs, s.o.Dir)
	if err == nil {
		s.o.Marks.Cancel() // marks hold snapshots of the state
		err = s.State.Replace(whole, func(wal.Position) error { return nil })
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrRewind, err)
		s.o.Fatal(err)
		return err
	}
	s.Applier.stateSwapped.Store(true) // the applier continues from the new position
	s.removeDamagedStates()
	s.resetSnapshots()
	return nil
}

// AdoptState is like [Store.SwapState] for a state from a peer or the archive. It drops the
// checkpoints, which may share the fault for which the state is replaced.
func (s *Store) AdoptState(part string, validate func() error) error {
	err := s.SwapState(part, func() error {
		if err := validate(); err != nil {
			return err
		}
		return s.DropCheckpoints()
	})
	if err == nil {
		s.Ring.Forget(0) // one may have begun meanwhile
	}
	return err
}

// finishRewind completes a state replacement that a crash interrupted. A damaged replacement is
// discarded; the old state then either still exists or is rebuilt.
func (s *Store) finishRewind() error {
	fs, back := s.o.FS, s.Path(replacementDir)
	if err := errors.Join(fs.RemoveAll(s.Path(rewindStagingDir)), fs.RemoveAll(s.Path(ArchiveStagingDir)), fs.RemoveAll(s.Path(SeedStagingDir)), fs.RemoveAll(s.Path(datadir.IncomingBackup))); err != nil {
		return err
	}
	if found, err := durable.Exists(fs, back); !found {
		return err
	}
	if pending, err := durable.Exists(fs, s.Path(datadir.NewState)); err != nil {
		return err
	} else if pending {
		return fs.RemoveAll(back) // a pending snapshot is newer
	}
	if _, err := kv.ReadPosition(fs, back); isStateDamaged(err) {
		s.o.Logger.Error("a checkpoint that was to replace the state is damaged", "error", err)
		return fs.RemoveAll(back)
	} else if err != nil {
		return err
	}
	if err := fs.RemoveAll(s.Path(datadir.State)); err != nil {
		return fmt.Errorf("remove old state: %w", err)
	}
	if err := fs.Rename(back, s.Path(datadir.State)); err != nil {
		return fmt.Errorf("replace the state with a checkpoint: %w", err)
	}
	return durable.SyncDir(fs, s.o.Dir)
}
