package archiving

import (
	"errors"
	"fmt"

	"repld/wal"
)

var errPositionUnreadable = errors.New("an archived position cannot be compared with the log")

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
				return fmt.Errorf("%w: %w", errPositionUnreadable, err)
			}
		}
	}
	return nil
}

// Backlog returns the first LSN that this node may have to archive, or 0, and whether damage in the
// log keeps it from doing so.
func (a *Archiver) Backlog() (first wal.LSN, blocked bool) {
	first, needed := a.FirstNeededLSN()
	a.mu.Lock()
	known, blocked := a.mu.known, errors.Is(a.mu.failed, errPositionUnreadable)
	a.mu.Unlock()
	if needed && known && !blocked {
		_, err := a.o.Store.Log.FrameAt(first)
		blocked = errors.Is(err, wal.ErrCorrupt)
	}
	return first, blocked
}
