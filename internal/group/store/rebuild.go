package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/kv"
	"repld/wal"
)

// A damaged state is rebuilt from the log if the log has never been trimmed, and otherwise from a
// peer's snapshot, or without peers from a checkpoint (decide_rebuild.go). The log is intact,
// so the node keeps its vote and serves its log to a candidate. It serves no clients and cannot be
// promoted until it has a state again.
//
//	state.damaged  the renamed damaged state; removed once there is a valid one
//	state.suspect  the reason to verify every block of the state at the next start, since
//	               Pebble detects a damaged table only when it reads it

const (
	damagedSuffix = ".damaged"
	suspectMarker = datadir.SuspectState
	AlarmState    = "state-damaged"
)

var (
	errNotReplaced = errors.New("the node was restarted before its new state had arrived")
	errOtherCopy   = errors.New("comes from a different copy than the log")
)

// findState finishes the installation of a snapshot, and returns the position of the state without
// changing its files. If it is damaged, State.MissingReason says so.
func (s *Store) findState(prepare func(wal.Position) error) (wal.Position, error) {
	err := s.State.install(s.Path(datadir.NewState), prepare)
	if isStateDamaged(err) { // the old state may be valid
		s.o.Logger.Error("the snapshot being installed is damaged and was quarantined", "error", err)
		err = quarantineDir(s.o.FS, s.Path(datadir.NewState))
	}
	if err != nil {
		return wal.Position{}, err
	}
	at, err := kv.ReadPosition(s.o.FS, s.Path(datadir.State))
	switch {
	case errors.Is(err, kv.ErrNotExist): // it is empty, which only a complete log matches
		return wal.Position{}, nil
	case errors.Is(err, kv.ErrCorrupt):
		s.State.SetMissing(err.Error())
		return wal.Position{}, nil
	}
	return at, err
}

// openState opens a state that matches the log. If a verification has found damage in the only
// copy, it rebuilds that, or else serves what is readable.
func (s *Store) openState() error {
	if s.o.Alone {
		if err := s.checkKeepState(); err != nil {
			return err
		}
	}
	if s.damage == nil {
		return s.openValidState()
	}
	verdict, err := s.rebuildAlone(s.damage)
	if verdict == rebuildFromLog || verdict == rebuildFromCheckpoint {
		return err
	}
	s.startedDamaged = true
	s.o.Logger.Error("state is damaged and cannot be rebuilt; serving the data that is still readable", "error", err)
	s.o.Alarms.Raise(AlarmState, fmt.Sprintf("the state is damaged; check the disk: %v", err))
	return s.State.open() // the marker stays, so that the next start knows of the damage too
}

// openValidState opens the state, and removes what is left of an earlier, damaged one.
func (s *Store) openValidState() error {
	if err := s.removeSuspectMarker(); err != nil {
		return err
	}
	if err := s.State.open(); err != nil {
		return err
	}
	// Without peers, the damaged state is the only other copy until the log has been applied again.
	reached, err := kv.HighestApplied(s.o.FS, s.Path(datadir.State+damagedSuffix))
	if !s.o.Alone || (err == nil && reached <= s.State.Applied().LSN) {
		s.removeDamagedStates()
	}
	return nil
}

// isStateDamaged reports whether err means that the state must be rebuilt. Other errors may be
// transient, and a temporarily unreadable disk is no reason to discard data.
func isStateDamaged(err error) bool {
	return errors.Is(err, kv.ErrCorrupt) || errors.Is(err, kv.ErrNotExist)
}

// dropState durably quarantines the state.
func (s *Store) dropState(why error) error {
	s.o.Logger.Error("state is damaged", "error", why)
	if err := s.DropCheckpoints(); err != nil { // they may share the damage
		return errors.Join(why, err)
	}
	found, err := durable.Exists(s.o.FS, s.Path(datadir.State))
	if errors.Is(why, errNotReplaced) { // it is empty, and the quarantined one may be the last copy
		err = s.o.FS.RemoveAll(s.Path(datadir.State))
	} else if found {
		err = quarantineDir(s.o.FS, s.Path(datadir.State))
	}
	if err != nil {
		return errors.Join(why, err)
	}
	s.State.current.Store(nil)
	s.State.mu.Lock()
	defer s.State.mu.Unlock()
	s.State.mu.lacks = why.Error()
	return nil
}

// rebuildState starts to rebuild the closed state for the open log, from the log itself or from a
// peer's snapshot.
func (s *Store) rebuildState(why error) error {
	start := s.Log.Start().LSN
	if err := s.dropState(why); err != nil {
		return err
	}
	if err := s.removeSuspectMarker(); err != nil {
		return err
	}
	alarm := fmt.Sprintf("the state was damaged and is being rebuilt (%v); check the disk", why)
	if errors.Is(why, errNotReplaced) {
		alarm = fmt.Sprintf("the state is being replaced by the active's (%v)", why)
	}
	s.o.Alarms.Raise(AlarmState, alarm)
	if start == 0 {
		s.o.Logger.Warn("rebuilding the state from the log", "end", s.Log.End())
		return s.State.open()
	}
	s.o.Logger.Warn("the state will be rebuilt from a peer's snapshot, because the log has been trimmed", "start", start)
	return nil
}

// removeDamagedStates deletes quarantined damaged states. It is called once there is a valid state.
func (s *Store) removeDamagedStates() {
	for _, name := range []string{datadir.State, datadir.NewState} {
		path := s.Path(name + damagedSuffix)
		found, err := durable.Exists(s.o.FS, path)
		if found {
			err = s.o.FS.RemoveAll(path)
		}
		if err != nil {
			s.o.Logger.Warn("failed to remove the damaged state", "path", path, "error", err)
		}
	}
}

// stateFailed handles a fatal error of the state. After corruption, it makes the next start verify
// the whole state; otherwise the node would crash in a loop (P6).
func (s *Store) stateFailed(err error) {
	if errors.Is(err, kv.ErrCorrupt) {
		if err := s.MarkStateSuspect(err); err != nil {
			s.o.Logger.Error("failed to mark the state for verification", "error", err)
		}
	}
	s.o.Fatal(fmt.Errorf("state: %w", err))
}

// onMark passes a digest mark on. It drops one that a damaged state replays, because that digest
// would stop the node after every start (P6).
func (s *Store) onMark(m kv.DigestMark) {
	if s.startedDamaged && m.Position.LSN <= s.Recovery.End.LSN {
		_ = m.Snapshot.Close() // it has read nothing
		return
	}
	s.o.Marks.OnMark(m)
}

// MarkStateSuspect durably records that the state must be verified at the next start.
func (s *Store) MarkStateSuspect(why error) error {
	return durable.ReplaceFile(s.o.FS, s.Path(suspectMarker), []byte(why.Error()+"\n"))
}

// ReportDamage handles damage that a read has found. If the state can be rebuilt, the node stops
// and rebuilds it at the next start. Otherwise it keeps serving the readable data.
func (s *Store) ReportDamage(ctx context.Context, err error) {
	s.o.Alarms.Raise(AlarmState, fmt.Sprintf("the state is damaged (%v); check the disk", err))
	if !s.canRebuild(ctx) {
		return
	}
	if noted := s.MarkStateSuspect(err); noted != nil {
		s.o.Logger.Error("failed to mark the state for verification", "error", noted)
	}
	s.o.Fatal(fmt.Errorf("state is damaged and will be rebuilt at the next start: %w", err))
}

// canRebuild reports whether a start would repair the running state.
func (s *Store) canRebuild(ctx context.Context) bool {
	if !s.o.Alone || (s.Log.Start().LSN == 0 && s.Log.VerifySkipped(0) == nil) {
		return true
	}
	// If this start has tried in vain, another would only interrupt the service (P6). One check is
	// enough, because later checkpoints share the damaged table.
	return !s.startedDamaged && !s.checkedCheckpoints.Swap(true) && s.hasIntactCheckpoint(ctx)
}

// verifySuspectState verifies a state that is marked as suspect, and quarantines it if it is
// damaged. A node without peers leaves the damage in Store.damage, for decideRebuild.
func (s *Store) verifySuspectState() error {
	fs, marker := s.o.FS, s.Path(suspectMarker)
	if found, err := durable.Exists(fs, marker); !found {
		return err
	}
	s.o.Logger.Warn("verifying the state because it may be damaged", "note", marker)
	if found, err := durable.Exists(fs, s.Path(datadir.State)); err != nil {
		return err
	} else if found {
		_, err := kv.VerifyDir(context.Background(), fs, s.Path(datadir.State), nil)
		switch {
		case err == nil, errors.Is(err, kv.ErrInconsistent):
			// A rebuilt state would have the same rows.
		case !isStateDamaged(err):
			return err
		case s.o.Alone:
			s.damage = err
			return nil // the marker stays, in case of a crash during the rebuild
		default:
			if err := s.DropCheckpoints(); err != nil {
				return err
			}
			if err := quarantineDir(fs, s.Path(datadir.State)); err != nil {
				return err
			}
			s.o.Logger.Error("state is damaged", "error", err)
			s.o.Alarms.Raise(AlarmState, fmt.Sprintf("the state was damaged and is being rebuilt (%v); check the disk", err))
		}
	}
	return s.removeSuspectMarker()
}

func (s *Store) removeSuspectMarker() error {
	fs, marker := s.o.FS, s.Path(suspectMarker)
	if found, err := durable.Exists(fs, marker); !found {
		return err
	}
	if err := fs.RemoveAll(marker); err != nil {
		return fmt.Errorf("remove %s: %w", marker, err)
	}
	return durable.SyncDir(fs, fs.PathDir(marker))
}

// quarantineDir appends damagedSuffix to the name of a directory, replacing any earlier directory
// of that name.
func quarantineDir(fs vfs.FS, path string) error {
	to := path + damagedSuffix
	if err := fs.RemoveAll(to); err != nil {
		return fmt.Errorf("remove %s: %w", to, err)
	}
	if err := fs.Rename(path, to); err != nil {
		return fmt.Errorf("quarantine %s: %w", path, err)
	}
	return durable.SyncDir(fs, fs.PathDir(path))
}

// CheckWithoutState returns an error if a start would leave the group directory dir, which has no
// state and whose log begins after start, with none. It changes nothing.
func CheckWithoutState(fs vfs.FS, dir string, start wal.LSN) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	has := func(name string) bool { return slices.Contains(names, name) }
	if start == 0 || has(datadir.NewState) || has(replacementDir) {
		return nil
	}
	if all := ListCheckpoints(fs, dir); len(all) > 0 && all[len(all)-1].Position.LSN >= start {
		return nil
	}
	lost := "there is none"
	if has(datadir.State + damagedSuffix) {
		lost = "it was damaged and moved to state" + damagedSuffix
	}
	return fmt.Errorf("%s, and the log cannot rebuild it, because it starts after LSN %d: the node needs a peer's snapshot, a good checkpoint or a backup", lost, start)
}
