package store

import (
	"errors"
	"os"

	"repld/internal/base/durable"
)

// wrongFile exists in the directory of a state that a verification has found to be wrong. It is
// empty. Being inside that directory, it survives a restart and goes away with the state.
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
