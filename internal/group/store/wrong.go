package store

import (
	"errors"
	"os"
	"slices"

	"repld/internal/base/durable"
	"repld/snapshot"
	"repld/wal"
)

// wrongFile exists in the directory of a state that a verification has found to be wrong. It is
// empty. Being inside that directory, it survives a restart and goes away with the state. As
// one of the files of a snapshot, it is installed together with the copy that it describes.
const wrongFile = "WRONG"

// Wrong reports whether the state is known to differ from the correct copies.
func (s *State) Wrong() bool { return s.wrong.Load() }

// SetWrong records the verdict of a verification. After an error, it holds until a restart.
func (s *State) SetWrong(wrong bool) error {
	if _, err := s.Acquire(); err != nil {
		return err
	}
	defer s.Release()
	fs, was := s.options.FS, s.wrong.Swap(wrong)
	switch {
	case wrong:
		return durable.ReplaceFile(fs, s.wrongPath(), nil)
	case was:
		return errors.Join(fs.Remove(s.wrongPath()), durable.SyncDir(fs, s.options.Dir))
	}
	return nil
}

// SetWrong is like [State.SetWrong], and drops the checkpoints of a wrong state. They would stay
// wrong when the state is repaired, or its wrong rows are overwritten.
func (s *Store) SetWrong(wrong bool) error {
	err := s.State.SetWrong(wrong)
	if wrong {
		err = errors.Join(err, s.DropCheckpoints())
	}
	return err
}

// loadWrong reads the verdict on the state that is being opened.
func (s *State) loadWrong() error {
	_, err := s.options.FS.Stat(s.wrongPath())
	s.wrong.Store(err == nil)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

func (s *State) wrongPath() string { return s.options.FS.PathJoin(s.options.Dir, wrongFile) }

// copyWrongTo marks the copy of this state in dir as wrong if this state is.
func (s *State) copyWrongTo(dir string) error {
	if !s.Wrong() {
		return nil
	}
	return durable.ReplaceFile(s.options.FS, s.options.FS.PathJoin(dir, wrongFile), nil)
}

// IsWrongMark reports whether a file of a snapshot is the mark of a wrong copy, and holds no data.
func IsWrongMark(f snapshot.File) bool { return f.Name == wrongFile }

// hasSameVerdict reports whether a snapshot is marked as wrong exactly if this state is.
func (s *State) hasSameVerdict(m snapshot.Manifest) bool {
	return slices.ContainsFunc(m.Files, IsWrongMark) == s.Wrong()
}

// markingCheckpointer is a checkpointer whose checkpoints of a wrong state are marked as wrong.
type markingCheckpointer struct{ checkpointer }

// Checkpoint implements snapshot.Source.
func (c markingCheckpointer) Checkpoint(dir string) (wal.Position, error) {
	at, err := c.checkpointer.Checkpoint(dir)
	if err != nil {
		return at, err
	}
	return at, c.state.copyWrongTo(dir)
}

// ErrWrong refuses a checkpoint of a wrong state.
var ErrWrong = errors.New("a verification found this copy to be wrong: replace it with replctl reseed")

// refusingCheckpointer is a checkpointer that makes no checkpoint of a wrong state.
type refusingCheckpointer struct{ checkpointer }

// Checkpoint implements snapshot.Source.
func (c refusingCheckpointer) Checkpoint(dir string) (wal.Position, error) {
	if c.state.Wrong() {
		return wal.Position{}, ErrWrong
	}
	return c.checkpointer.Checkpoint(dir)
}
