package store

import (
	"fmt"

	"repld/internal/base/durable"
	"repld/wal"
)

// Records that the new history does not have leave a copy before they go (R9), in a directory of diverged/ for each piece of log:
//
//	diverged/NAME/frames  about.json   the records that the log held
//	diverged/NAME/state/               what it did not hold any more: the state that was made of them. Only where the histories part before the log's start
//
// It takes at most what log and state took, and nothing but a person removes it. Without room on the disk the node keeps what it has, and follows nobody.

const asideState = "state"

// resetLog makes the log begin at a snapshot's position, saving what the new history may not contain: records behind known. The state is closed. It may be called again after a crash.
func (s *Store) resetLog(at wal.Position, known wal.LSN) error {
	save := wal.SaveOptions{Dir: s.Path(DivergedDir), Reason: fmt.Sprintf("replaced by a snapshot at %s", at), Known: known}
	d, err := s.Log.Save(at, save)
	if err == nil && d.From != at && known < d.From.LSN { // what is between them was not in the log any more
		err = s.keepState(d)
	}
	if err == nil {
		err = s.Log.Reset(at, save)
	}
	if err != nil {
		return fmt.Errorf("reset log to %s: %w", at, err)
	}
	return nil
}

// keepState sets the state aside, beside the log that it went before.
func (s *Store) keepState(d wal.Diverged) error {
	fs, from, to := s.o.FS, s.Path("state"), s.o.FS.PathJoin(d.Path, asideState)
	if !durable.Exists(fs, from) {
		return nil // it is there already, or was damaged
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
