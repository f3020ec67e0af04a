package origin

import (
	"testing"

	"repld/wal"
)

// R23: a log that was seeded from the archive does not list the opening of its first epoch. The
// source has trimmed its log, and lists that it left that epoch at LSN 10.
func TestCheckDiscardSeededLog(t *testing.T) {
	at := func(e wal.Epoch, lsn wal.LSN) wal.Position { return wal.Position{Epoch: e, LSN: lsn} }
	openings := []wal.EpochBoundary{{First: at(1, 1)}, {After: at(1, 10), First: at(3, 11)}}
	next := History{Epochs: wal.Epochs{End: at(3, 900), List: openings}}
	interrupted := wal.Epochs{End: at(2, 11), List: []wal.EpochBoundary{{After: at(1, 10), First: at(2, 11)}}}
	for name, c := range map[string]struct {
		own       wal.Epochs
		committed wal.LSN
		allowed   bool
	}{
		"behind":                  {wal.Epochs{End: at(1, 8)}, 8, true},
		"committed records":       {wal.Epochs{End: at(1, 20)}, 20, false},
		"uncommitted epoch start": {interrupted, 10, true},
		"committed epoch start":   {interrupted, 11, false},
	} {
		err := CheckDiscard(History{Epochs: c.own}, next, c.committed, 0)
		if (err == nil) != c.allowed {
			t.Errorf("%s: %v, want allowed %t", name, err, c.allowed)
		}
	}
}
