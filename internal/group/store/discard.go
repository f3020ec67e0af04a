package store

import (
	"errors"

	"repld/internal/base/datadir"
)

// DiscardableBytes estimates the disk space that [Store.QuarantineState] and
// [Store.DiscardQuarantined] would free together.
func (s *Store) DiscardableBytes() (bytes int64) {
	bytes = s.dirBytes(datadir.State) + s.dirBytes(datadir.State+damagedSuffix)
	segments := s.Log.Segments()
	for _, segment := range segments[:len(segments)-1] {
		if segment.Last <= s.o.Committed.LSN() {
			bytes += segment.Bytes
		}
	}
	return bytes
}

// dirBytes returns the size of the files in a subdirectory of the group.
func (s *Store) dirBytes(dir string) (bytes int64) {
	names, _ := s.o.FS.List(s.Path(dir)) // what cannot be measured does not count
	for _, name := range names {
		if info, err := s.o.FS.Stat(s.o.FS.PathJoin(s.Path(dir), name)); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// DiscardQuarantined deletes the quarantined state and the closed segments of committed records.
// The end of the log stays, and with it the node's vote (R5).
func (s *Store) DiscardQuarantined() error {
	s.truncateMu.Lock()
	defer s.truncateMu.Unlock()
	if s.State.MissingReason() == "" {
		return errors.New("the state is in use, and needs its log")
	}
	_, err := s.Log.TruncateHead(s.o.Committed.LSN()) // first, or a restart would replay it all
	s.removeDamagedStates()
	return errors.Join(err, s.Log.RemoveSpares(), s.markIncomplete())
}
