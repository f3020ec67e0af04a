package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/aiofs"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/failpoint"
	"repld/internal/base/privatefs"
	"repld/snapshot"
	"repld/wal"
)

// logFS returns the file system for the log. Syncs are asynchronous only on the real file system,
// so that wrappers in tests can observe them.
func logFS(fs vfs.FS) vfs.FS {
	if fs == privatefs.Default {
		return aiofs.New(fs)
	}
	return fs
}

// open reads the state's position and opens the log, which must reach at least that far (R8). It
// opens the state only if its position is in the log's history, because Pebble deletes the tables
// that a damaged MANIFEST no longer lists. A damaged log is repaired (LogOpener), and a damaged
// state is rebuilt (rebuild.go).
func (s *Store) open() error {
	o := &s.o
	o.State.FS, o.State.Dir = o.FS, s.Path(datadir.State)
	o.State.OnFatal, o.State.OnMark = s.stateFailed, s.onMark
	o.State.KnownDamaged = func() bool { return s.startedDamaged }
	o.State.Logger = o.Logger
	s.State = newState(o.State, o.DrainTimeout)
	o.Log.FS, o.Log.Dir = logFS(o.FS), s.Path(datadir.Log)
	o.Log.Identity = wal.Identity{Cluster: o.Cluster, Group: o.Group, Incarnation: o.Incarnation}
	o.Log.Logger = o.Logger
	if err := s.dropCheckpointsIfReplacing(); err != nil {
		return err
	}
	if err := s.finishRewind(); err != nil {
		return err
	}
	incomplete, err := durable.Exists(o.FS, s.Path(incompleteMarker))
	if err != nil {
		return err
	}
	s.State.incomplete.Store(incomplete)
	if err := s.verifySuspectState(); err != nil {
		return err
	}
	at, err := s.findState(func(at wal.Position) (err error) {
		// A crash interrupted the installation of a snapshot. Restart the log at its position.
		if s.Log, s.Recovery, err = o.Opener.OpenForSnapshot(o.Log, at); err != nil {
			return err
		}
		m, err := snapshot.ReadManifest(o.FS, s.Path(datadir.NewState))
		if err != nil {
			o.Logger.Warn("quarantining the whole log, because it is unknown which part is in the new history", "error", err)
		}
		return s.resetLog(at, min(m.Known, s.Log.End().LSN))
	})
	if err != nil {
		return err
	}
	if s.Log == nil {
		skipping := o.Log
		skipping.SkipBefore = s.replayStart(at)
		if s.Log, s.Recovery, err = o.Opener.Open(skipping, at); err != nil {
			return err
		}
	}
	failpoint.Hit(failpoint.RecoverState)
	return s.openOrRebuildState(at)
}

// replayStart returns the LSN up to which a start need not read the log. Without peers, nothing
// repairs old segments, so their damage must not prevent a rebuild from a later checkpoint.
func (s *Store) replayStart(state wal.Position) wal.LSN {
	if !s.o.Alone {
		return state.LSN
	}
	lsn := state.LSN
	for _, c := range ListCheckpoints(s.o.FS, s.o.Dir) {
		lsn = max(lsn, c.Position.LSN)
	}
	return lsn
}

// openOrRebuildState rebuilds the state unless its position is in the log's history. A mismatch
// means that the state comes from a different copy than the log, or that Pebble read a damaged
// MANIFEST as an older or empty one.
func (s *Store) openOrRebuildState(at wal.Position) error {
	have, err := s.Log.PositionAt(at.LSN)
	if s.State.MissingReason() == "" && err == nil && s.o.Alone {
		err = s.Log.VerifySkipped(at.LSN) // see replayStart
	}
	if s.State.MissingReason() == "" && err == nil && have == at {
		damage := s.openState()
		if !isStateDamaged(damage) {
			return damage
		}
		s.State.SetMissing(damage.Error())
	}
	why, dir := errors.New(s.State.MissingReason()), s.Path(datadir.State)
	switch {
	case s.State.MissingReason() != "":
	case at.LSN == 0 && s.State.incomplete.Load() && !s.o.Alone:
		return s.rebuildState(errNotReplaced)
	case err == nil:
		why = fmt.Errorf("state at %s does not match the log, which has %s at that LSN: %s %w",
			at, have, dir, errOtherCopy)
	default:
		why = fmt.Errorf("state at %s does not match the log (%v): %s is missing or damaged, or %v",
			at, err, dir, errOtherCopy)
	}
	if s.o.Alone {
		_, err := s.rebuildAlone(why)
		return err
	}
	if err := s.verifyLogForRebuild(); err != nil {
		return fmt.Errorf("%w; the log cannot rebuild it: %w", why, err)
	}
	return s.rebuildState(why)
}
