package store

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/kv"
	"repld/wal"
)

// A state that is damaged is built anew: from the log if that reaches back to the beginning, otherwise from a peer's snapshot. The log is whole, so the node keeps its
// vote and serves its log to a candidate; but it serves no client and is not promoted until it has a state again.
//
//	state          → state.damaged     when it is found to be damaged; removed once there is a sound one
//	state.suspect  why the state is to be checked, block by block, at the next start: Pebble notices a damaged table only when it reads it

const (
	damagedSuffix = ".damaged"
	suspectNote   = "state.suspect"
	AlarmState    = "state-damaged"
)

// openState opens the state. One that is damaged is set aside; then none is open, and the state says why.
func (s *Store) openState(prepare func(wal.Position) error) error {
	if err := s.checkSuspect(); err != nil {
		return err
	}
	err := s.State.open(s.Path("state.new"), prepare)
	if !damagedState(err) {
		return err
	}
	if durable.Exists(s.o.FS, s.Path("state.new")) { // the snapshot itself is damaged: the state that it was to replace may be sound
		if err := setAside(s.o.FS, s.Path("state.new")); err != nil {
			return err
		}
		s.o.Logger.Error("the snapshot being installed is damaged and was quarantined", "error", err)
		if err = s.State.open(s.Path("state.new"), prepare); !damagedState(err) {
			return err
		}
	}
	return s.dropState(err)
}

// damagedState reports whether a state has to be built anew. Other errors may pass: a disk that cannot be read now is no reason to give its contents up.
func damagedState(err error) bool {
	return errors.Is(err, kv.ErrCorrupt) || errors.Is(err, kv.ErrNotExist)
}

// dropState sets the state aside, durably.
func (s *Store) dropState(why error) error {
	s.o.Logger.Error("state is damaged", "error", why)
	if s.Ring != nil {
		s.Ring.Clear() // what is wrong with the state may be wrong with its checkpoints
	}
	if durable.Exists(s.o.FS, s.Path("state")) {
		if err := setAside(s.o.FS, s.Path("state")); err != nil {
			return errors.Join(why, err)
		}
	}
	s.State.now.Store(nil)
	s.State.mu.Lock()
	defer s.State.mu.Unlock()
	s.State.mu.lacks = why.Error()
	return nil
}

// rebuild finds a way to a state for the log that is open.
func (s *Store) rebuild(why error) error {
	start := s.Log.Start().LSN
	if s.o.Alone && start > 0 {
		err := fmt.Errorf("%w; it cannot be rebuilt, because the log starts after LSN %d and there is no peer: restore the data directory from a backup", why, start)
		if damaged := s.Path("state" + damagedSuffix); durable.Exists(s.o.FS, damaged) {
			err = fmt.Errorf("%w, and keep %s until then: it holds the damaged state, which may be the only remaining copy", err, damaged)
		}
		return err
	}
	if s.State.Lacking() == "" {
		if err := s.State.shut(); err != nil {
			return errors.Join(why, err)
		}
		if err := s.dropState(why); err != nil {
			return err
		}
	}
	s.o.Alarms.Raise(AlarmState, fmt.Sprintf("the state was damaged and is being rebuilt (%v); check the disk", why))
	if start == 0 {
		s.o.Logger.Warn("rebuilding the state from the log", "end", s.Log.End())
		return s.State.open(s.Path("state.new"), func(wal.Position) error { return nil })
	}
	s.o.Logger.Warn("the state will be rebuilt from a peer's snapshot, because the log has been trimmed", "start", start)
	return nil
}

// rebuilt is called when there is a sound state: what was kept of a damaged one goes.
func (s *Store) rebuilt() {
	for _, name := range []string{"state", "state.new"} {
		if path := s.Path(name + damagedSuffix); durable.Exists(s.o.FS, path) {
			if err := s.o.FS.RemoveAll(path); err != nil {
				s.o.Logger.Warn("failed to remove the damaged state", "path", path, "error", err)
			}
		}
	}
}

// stateFailed is the state's word that it cannot go on. If damage is the reason, the next start checks all of it: otherwise it would open, and fail, again and
// again (P6).
func (s *Store) stateFailed(err error) {
	if errors.Is(err, kv.ErrCorrupt) {
		if err := s.Suspect(err); err != nil {
			s.o.Logger.Error("failed to mark the state for verification", "error", err)
		}
	}
	s.o.Fatal(fmt.Errorf("state: %w", err))
}

// Suspect notes, durably, that the state is to be checked at the next start.
func (s *Store) Suspect(why error) error {
	return durable.ReplaceFile(s.o.FS, s.Path(suspectNote), []byte(why.Error()+"\n"))
}

// Damaged is told of damage that was found by reading. Where the state can be built anew the node ends, to do so at its next start; elsewhere it goes on with what can be read.
func (s *Store) Damaged(err error) {
	s.o.Alarms.Raise(AlarmState, fmt.Sprintf("the state is damaged (%v); check the disk", err))
	if s.o.Alone && s.Log.Start().LSN > 0 {
		return
	}
	if noted := s.Suspect(err); noted != nil {
		s.o.Logger.Error("failed to mark the state for verification", "error", noted)
	}
	s.o.Fatal(fmt.Errorf("state is damaged and will be rebuilt at the next start: %w", err))
}

// checkSuspect verifies a state that is suspected, and sets it aside if it is damaged and can be built anew.
func (s *Store) checkSuspect() error {
	fs, note := s.o.FS, s.Path(suspectNote)
	if !durable.Exists(fs, note) {
		return nil
	}
	s.o.Logger.Warn("verifying the state because it may be damaged", "note", note)
	if durable.Exists(fs, s.Path("state")) {
		_, err := kv.VerifyDir(context.Background(), fs, s.Path("state"), nil)
		switch {
		case err == nil, errors.Is(err, kv.ErrInconsistent): // a rebuilt state would have the same rows
		case !damagedState(err):
			return err
		case s.o.Alone && !s.logWhole():
			s.o.Logger.Error("state is damaged and cannot be rebuilt; serving the data that is still readable", "error", err)
			s.o.Alarms.Raise(AlarmState, fmt.Sprintf("the state is damaged (%v) and cannot be rebuilt from the log or a peer; restore the data directory from a backup, and check the disk", err))
		default:
			if err := setAside(fs, s.Path("state")); err != nil {
				return err
			}
			s.o.Logger.Error("state is damaged", "error", err)
			s.o.Alarms.Raise(AlarmState, fmt.Sprintf("the state was damaged and is being rebuilt (%v); check the disk", err))
		}
	}
	if err := fs.Remove(note); err != nil {
		return fmt.Errorf("remove %s: %w", note, err)
	}
	return durable.SyncDir(fs, fs.PathDir(note))
}

// logWhole reports whether the log, which is not open yet, begins with the first record of all.
func (s *Store) logWhole() (whole bool) {
	_, _ = wal.Verify(s.o.FS, s.Path("wal"), wal.VerifyOptions{OnFrame: func(f *wal.Frame) error { // what is wrong with the log is found when it is opened
		whole = f.First == 1
		return io.EOF // one is enough
	}})
	return whole
}

// setAside renames a directory, replacing what was set aside before.
func setAside(fs vfs.FS, path string) error {
	to := path + damagedSuffix
	if err := fs.RemoveAll(to); err != nil {
		return fmt.Errorf("remove %s: %w", to, err)
	}
	if err := fs.Rename(path, to); err != nil {
		return fmt.Errorf("quarantine %s: %w", path, err)
	}
	return durable.SyncDir(fs, fs.PathDir(path))
}
