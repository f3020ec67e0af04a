package store

import (
	"errors"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

// DiscardableBytes estimates the disk space that [Store.QuarantineState] and
// [Store.DiscardQuarantined] would free together.
func (s *Store) DiscardableBytes() (bytes int64) {
	bytes = durable.DirBytes(s.o.FS, s.Path(datadir.State)) + durable.DirBytes(s.o.FS, s.Path(datadir.State+damagedSuffix))
	segments := s.Log.Segments()
	for _, segment := range segments[:len(segments)-1] {
		if segment.Last <= s.o.Committed.LSN() {
			bytes += segment.Bytes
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
