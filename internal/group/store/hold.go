package store

import (
	"errors"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

// HoldFile exists in the directory of a group while an operator holds its state.
const HoldFile = datadir.Hold

// ErrHeld means that the state was not replaced because an operator has put the node on hold.
var ErrHeld = errors.New("the node is held, so its state is not replaced; end the hold with replctl release")

// CheckReplaceable returns [ErrHeld] if a hold protects a state. Every replacement checks this
// while it blocks the applier, for which [Applier.SetPaused] waits, so none begins after a hold.
func (s *Store) CheckReplaceable() error {
	if s.Applier.held.Load() && !s.Blank() && s.State.MissingReason() == "" {
		return ErrHeld
	}
	return nil
}

// FlushHeld makes the state of a paused applier durable. The state has no log of its own, and a
// held node does not replay after a restart.
func (s *Store) FlushHeld() error {
	st, err := s.State.Acquire()
	if err != nil {
		return nil // the node is stopping, which flushes, or has no state
	}
	defer s.State.Release()
	return st.Flush()
}

// discardStaged removes a complete snapshot that the next start would install. It renames the
// directory first, so that a crash cannot leave a part of it under that name.
func (s *Store) discardStaged(dir string) error {
	fs, trash := s.o.FS, s.Path(SeedStagingDir)
	if err := fs.RemoveAll(trash); err != nil {
		return err
	}
	return durable.RemoveWhole(fs, dir, trash)
}
