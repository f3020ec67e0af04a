package origin

import (
	"testing"

	"repld/wal"
)

// R23: a log that was seeded from the archive lists no opening. Its source is an old copy that went
// from epoch 1 to epoch 3, so it has no record of epoch 2.
func TestCheckDiscardSkippedEpoch(t *testing.T) {
	at := func(e wal.Epoch, lsn wal.LSN) wal.Position { return wal.Position{Epoch: e, LSN: lsn} }
	openings := []wal.EpochBoundary{{First: at(1, 1)}, {After: at(1, 10), First: at(3, 11)}}
	for name, c := range map[string]struct {
		end       wal.Position
		consented []wal.Epoch
		allowed   bool
	}{
		"skipped":              {at(2, 50), nil, false},
		"skipped with consent": {at(2, 50), []wal.Epoch{3}, true},
		"only behind":          {at(3, 50), nil, true},
	} {
		next := History{Epochs: wal.Epochs{End: at(3, 900), List: openings}, Consented: c.consented}
		err := CheckDiscard(History{Epochs: wal.Epochs{End: c.end}}, next, c.end.LSN, 0)
		if (err == nil) != c.allowed {
			t.Errorf("%s: %v, want allowed %t", name, err, c.allowed)
		}
	}
}
