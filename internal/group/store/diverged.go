package store

import (
	"fmt"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/wal"
)

// Records that are not in the new history are quarantined before they are removed (R9). Each log
// range gets its own directory:
//
//	diverged/NAME/frames, about.json  the records that were still in the log
//	diverged/NAME/state/              the state, which holds the effects of trimmed records;
//	                                  only if the histories diverge before the log's start
//
// This uses at most as much space as the log and the state did, and only an operator removes it.
// Without enough disk space, the node keeps its data and does not replicate.

const divergedStateDir = "state"

// resetLog restarts the log at a snapshot's position. It first quarantines the records after known,
// which the new history may lack. The state must be closed. The call can be repeated after a crash.
func (s *Store) resetLog(at wal.Position, known wal.LSN) error {
	save := wal.SaveOptions{Dir: s.Path(DivergedDir), Reason: fmt.Sprintf("replaced by a snapshot at %s", at), Known: known}
	d, err := s.Log.Save(at, save)
	if err == nil && d.From != at && known < d.From.LSN {
		// The records in between were already trimmed.
		err = s.saveDivergedState(d)
	}
	if err == nil {
		err = s.Log.Reset(at, save)
	}
	if err != nil {
		return fmt.Errorf("reset log to %s: %w", at, err)
	}
	return nil
}

// saveDivergedState moves the state into the directory of the quarantined log range.
func (s *Store) saveDivergedState(d wal.Diverged) error {
	fs, from, to := s.o.FS, s.Path(datadir.State), s.o.FS.PathJoin(d.Path, divergedStateDir)
	if found, err := durable.Exists(fs, from); !found {
		return err // already moved, or damaged
	}
	if err := fs.RemoveAll(to); err != nil {
		return err
	}
	if err := fs.Rename(from, to); err != nil {
		return fmt.Errorf("quarantine the state: %w", err)
	}
	s.o.Logger.Warn("state quarantined as well, because the histories diverged before the start of the log", "path", to)
	return durable.SyncDir(fs, d.Path)
}
