package archiving

import (
	"errors"

	"repld/wal"
)

// unreadablePositionError says that an archived position cannot be compared with the log.
type unreadablePositionError struct {
	next  wal.LSN // the record after the position
	cause error
}

func (e *unreadablePositionError) Error() string {
	return "an archived position cannot be compared with the log: " + e.cause.Error()
}

func (e *unreadablePositionError) Unwrap() error { return e.cause }

// checkReadable fails if a listed position lies in a damaged part of a segment that the start has
// skipped. Until the scrub has dealt with that, the position looks like one of another history.
func (a *Archiver) checkReadable(l listing) error {
	for _, s := range a.o.Store.Log.Segments() {
		if !s.Skipped || s.Damaged.IsZero() {
			continue
		}
		for _, p := range l.positions() {
			if p.LSN+1 < s.First || p.LSN >= s.Last {
				continue
			}
			if _, err := a.o.Store.Log.PositionAt(p.LSN); errors.Is(err, wal.ErrCorrupt) {
				return &unreadablePositionError{next: p.LSN + 1, cause: err}
			}
		}
	}
	return nil
}

// Backlog returns the first LSN that this node may have to archive, and the LSN at which damage in
// the log keeps it from doing so. Each is 0 if there is none.
func (a *Archiver) Backlog() (first, blockedAt wal.LSN) {
	first, needed := a.FirstNeededLSN()
	a.mu.Lock()
	known, failed := a.mu.known, a.mu.failed
	a.mu.Unlock()
	if unreadable, ok := errors.AsType[*unreadablePositionError](failed); ok {
		return first, unreadable.next
	}
	if needed && known {
		if _, err := a.o.Store.Log.FrameAt(first); errors.Is(err, wal.ErrCorrupt) {
			return first, first
		}
	}
	return first, 0
}
