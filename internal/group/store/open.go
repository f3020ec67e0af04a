package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/aiofs"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/failpoint"
	"repld/snapshot"
	"repld/wal"
)

// logFS returns the file system for the log. Syncs are asynchronous only on the real file system,
// so that wrappers in tests can observe them.
func logFS(fs vfs.FS) vfs.FS {
	if fs == vfs.Default {
		return aiofs.New(fs)
	}
	return fs
}

// open opens the state and then the log, which must reach at least the state's durable position
// (R8). It then checks that the state's position is in the log's history. A damaged log is repaired
// (LogOpener), and a damaged state is rebuilt (rebuild.go).
func (s *Store) open() error {
	o := &s.o
	o.State.FS, o.State.Dir = o.FS, s.Path(datadir.State)
	o.State.OnFatal, o.State.OnMark = s.stateFailed, s.onMark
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
	err = s.openState(func(at wal.Position) (err error) {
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
	at := s.State.Applied()
	if s.Log == nil {
		skipping := o.Log
		skipping.SkipBefore = at.LSN
		if s.Log, s.Recovery, err = o.Opener.Open(skipping, at); err != nil {
			return err
		}
	}
	failpoint.Hit(failpoint.RecoverState)
	return s.checkStateMatchesLog(at)
}

// checkStateMatchesLog rebuilds the state unless its position is in the log's history. A mismatch
// means that the state comes from a different copy than the log, or that Pebble read a damaged
// MANIFEST as an older or empty one.
func (s *Store) checkStateMatchesLog(at wal.Position) error {
	have, err := s.Log.PositionAt(at.LSN)
	if s.State.MissingReason() == "" && err == nil && have == at {
		s.removeDamagedStates()
		return nil
	}
	reason := s.State.MissingReason()
	if reason == "" && at.LSN == 0 && s.State.incomplete.Load() && !s.o.Alone {
		return s.rebuildState(errNotReplaced)
	}
	if reason == "" {
		reason = fmt.Sprintf("state at %s does not match the log, which has %s at that LSN (%v): %s is damaged or comes from a different copy than the log",
			at, have, err, s.Path(datadir.State))
	}
	if err := s.verifyLogForRebuild(); err != nil {
		return fmt.Errorf("%s; the log cannot rebuild it: %w; without peers, restore a backup", reason, err)
	}
	return s.rebuildState(errors.New(reason))
}
