package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"repld/internal/base/durable"
	"repld/internal/kv"
	"repld/internal/operate/events"
	"repld/snapshot"
	"repld/wal"
)

// CheckpointOptions say which checkpoints of the state a node keeps for itself.
type CheckpointOptions struct {
	Every time.Duration // between two; 0 = only on request (the default)
	Count int           // default 3
	Age   time.Duration // 0 = any; the newest stays
	Bytes int64         // that they may take beyond the state itself; 0 = no bound
}

// Directories of the group: the ring of checkpoints, and the state that the present one is being replaced by (see PutBack), with the names it has before it is whole.
const (
	ringName    = "ring"
	backName    = "state.back"
	rewindPart  = backName + ".ring"    // from a checkpoint
	ArchivePart = backName + ".archive" // from the archive
	SeedPart    = backName + ".seed"    // from the active
	// IncomingBackup has the files of a backup as they come.
	IncomingBackup = "incoming.backup"
)

// checkpointRate bounds what digests and hashes of checkpoints read a second, where nothing else is configured.
const checkpointRate = 32 << 20

// openRing opens the ring and drops what is not of the log's history: a cut may have come between.
func (s *Store) openRing() (err error) {
	rate := cmp.Or(s.o.DigestRate, checkpointRate)
	c := s.o.Checkpoints
	s.Ring, err = snapshot.OpenRing(snapshot.RingOptions{
		FS: s.o.FS, Dir: s.Path(ringName), Live: s.Path("state"), Cluster: s.o.Cluster, Group: s.o.Group, Source: checkpointer{s.State}, Count: c.Count, Age: c.Age, Bytes: c.Bytes, Rate: rate, Logger: s.o.Logger,
		Digest: func(ctx context.Context, dir string) (wal.Hash, int64, error) {
			d, keys, err := kv.DigestDir(ctx, s.o.FS, dir, rate)
			return d.Hash, keys, err
		},
	})
	if err != nil {
		return err
	}
	start, end := s.Log.Start().LSN, s.Log.End().LSN
	s.Ring.Keep(func(m snapshot.Manifest) bool {
		return m.Position.LSN < start || (m.Position.LSN <= end && s.Ours(m.Position))
	})
	return nil
}

// Ours reports whether a position lies on this node's log.
func (s *Store) Ours(p wal.Position) bool {
	at, err := s.Log.PositionAt(p.LSN)
	return err == nil && at == p
}

// KeepCheckpoints makes a checkpoint now and then, until ctx ends.
func (s *Store) KeepCheckpoints(ctx context.Context) error {
	defer s.Ring.Close()
	every := s.o.Checkpoints.Every
	if every <= 0 {
		<-ctx.Done()
		return nil
	}
	t := time.NewTimer(s.checkpointIn(every))
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		// Without a state, or room, there is none; both are said elsewhere.
		if s.State.Lacking() == "" && !s.tight.Load() {
			if _, err := s.Ring.Take(ctx); err != nil && ctx.Err() == nil {
				s.o.Logger.Warn("failed to create a checkpoint", "error", err)
			}
		}
		s.Ring.Trim(time.Now())
		t.Reset(every)
	}
}

// checkpointIn is how long until the first checkpoint of this life: the newest one counts across a restart.
func (s *Store) checkpointIn(every time.Duration) time.Duration {
	if all := s.Ring.List(); len(all) > 0 {
		return min(every, max(time.Second, every-time.Since(all[0].Created)))
	}
	return min(every, time.Minute)
}

// rewindState replaces a state that holds effects beyond to, which is common with the new history, by the newest checkpoint that lies at or below that, if the log still reaches back to it: what
// is between is applied again (R15). It returns what is applied then; if that is still beyond to, only a peer's snapshot helps.
//
// The log is cut afterwards by the caller. A crash in between leaves a complete state.back, which the next start puts in the state's place; the log then has more than the state, as any log may.
func (s *Store) rewindState(to wal.Position) (wal.Position, error) {
	s.Ring.Forget(to.LSN)
	for {
		start := s.Log.Start().LSN
		held, ok := s.Ring.Acquire(func(m snapshot.Manifest) bool { return m.Position.LSN >= start && s.Ours(m.Position) })
		if !ok {
			return s.State.Applied(), nil
		}
		err := s.RewindTo(held)
		if err != nil {
			s.o.Logger.Warn("failed to rewind to a checkpoint", "id", held.Manifest().ID, "error", err)
			held.Drop()
		}
		held.Release()
		if err == nil {
			s.Ring.Forget(to.LSN)
			return s.State.Applied(), nil
		}
		if errors.Is(err, ErrRewind) {
			return wal.Position{}, err
		}
	}
}

// ErrRewind is in errors behind the point of no return: the node stops, and its next start finishes the work.
var ErrRewind = errors.New("state replacement did not finish")

// RewindTo has a checkpoint replace the state.
func (s *Store) RewindTo(held *snapshot.Held) error {
	m, began := held.Manifest(), time.Now()
	if err := held.Check(context.Background()); err != nil {
		return err
	}
	fs, part := s.o.FS, s.Path(rewindPart)
	if err := fs.RemoveAll(part); err != nil {
		return err
	}
	if err := held.Fork(part); err != nil {
		return err
	}
	if at, err := kv.ReadPosition(fs, part); err != nil || at != m.Position {
		return errors.Join(fmt.Errorf("checkpoint holds %s, its manifest says %s (%v)", at, m.Position, err), fs.RemoveAll(part))
	}
	before := s.State.Applied()
	err := s.PutBack(part, func() error { return s.reaches(m.Position) })
	if err != nil {
		return errors.Join(err, fs.RemoveAll(part))
	}
	s.o.Logger.Info("state rewound to a checkpoint", "id", m.ID, "position", m.Position.String(), "before", before.String(), "duration", time.Since(began))
	s.o.Events.Record(events.Snapshot, "state rewound to a checkpoint", slog.Any("position", m.Position), slog.Any("before", before))
	s.Applier.Kick()
	return nil
}

// reaches says whether the log goes on from a position.
func (s *Store) reaches(at wal.Position) error {
	if !s.Ours(at) {
		return fmt.Errorf("%s is not in this node's log, which starts after LSN %d and ends at %s", at, s.Log.Start().LSN, s.Log.End())
	}
	return nil
}

// PutBack makes the state that lies in part, complete and of this log's history, the group's state; the log stays as it is. still is called when nothing is applied or
// installed and the log's head is not cut any more: with its error nothing is changed. An error with ErrRewind is behind the point of no return.
func (s *Store) PutBack(part string, still func() error) error {
	fs, whole := s.o.FS, s.Path(backName)
	defer s.Rest()() // until the state is there again
	s.cutting.Lock()
	defer s.cutting.Unlock()
	if err := still(); err != nil {
		return err
	}
	if err := fs.Rename(part, whole); err != nil {
		return err
	}
	err := durable.SyncDir(fs, s.o.Dir)
	if err == nil {
		s.o.Marks.Cancel() // they hold snapshots of the state
		err = s.State.Replace(whole, func(wal.Position) error { return nil })
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrRewind, err)
		s.o.Fatal(err)
		return err
	}
	s.Applier.moved.Store(true) // it reads the log from there
	s.rebuilt()
	s.newSnapshots()
	return nil
}

// finishRewind puts a checkpoint in the state's place that a crash has left beside it. One that is damaged is given up: the state that it was to replace is there, or is built anew.
func (s *Store) finishRewind() error {
	fs, back := s.o.FS, s.Path(backName)
	if err := errors.Join(fs.RemoveAll(s.Path(rewindPart)), fs.RemoveAll(s.Path(ArchivePart)), fs.RemoveAll(s.Path(SeedPart)), fs.RemoveAll(s.Path(IncomingBackup))); err != nil {
		return err
	}
	if !durable.Exists(fs, back) || durable.Exists(fs, s.Path("state.new")) {
		return fs.RemoveAll(back) // a snapshot is newer
	}
	if _, err := kv.ReadPosition(fs, back); damagedState(err) {
		s.o.Logger.Error("a checkpoint that was to replace the state is damaged", "error", err)
		return fs.RemoveAll(back)
	} else if err != nil {
		return err
	}
	if err := fs.RemoveAll(s.Path("state")); err != nil {
		return fmt.Errorf("remove old state: %w", err)
	}
	if err := fs.Rename(back, s.Path("state")); err != nil {
		return fmt.Errorf("replace the state with a checkpoint: %w", err)
	}
	return durable.SyncDir(fs, s.o.Dir)
}
