package origin

import (
	"testing"

	"repld/wal"
)

// R9: a quarantined range counts as unacknowledged only if an ordinary promotion has left it out.
func TestPlainSuccessor(t *testing.T) {
	fork := wal.Position{Epoch: 3, LSN: 10, Hash: 7}
	forgetful := Record{}
	for e := range wal.Epoch(maxConsents) {
		forgetful.Consented = append(forgetful.Consented, 5+e)
	}
	for name, c := range map[string]struct {
		record Record
		after  wal.Position
		next   wal.Epoch
		want   bool
	}{
		"a failover":                  {Record{Consented: []wal.Epoch{2, 5}}, fork, 4, true},
		"consent to data loss":        {Record{Consented: []wal.Epoch{4}}, fork, 4, false},
		"a consent may be forgotten":  {forgetful, fork, 4, false},
		"a promotion without peers":   {Record{Detached: 4}, fork, 4, false},
		"a restore":                   {Record{}, fork, 1003, false},
		"another history":             {Record{}, wal.Position{Epoch: 3, LSN: 10, Hash: 8}, 4, false},
		"the range begins after that": {Record{}, wal.Position{Epoch: 3, LSN: 9}, 4, false},
	} {
		epochs := wal.Epochs{List: []wal.EpochBoundary{{After: c.after, First: wal.Position{Epoch: c.next, LSN: 11}}}}
		d := wal.Diverged{From: fork, To: wal.Position{Epoch: 3, LSN: 12}}
		if _, got := c.record.plainSuccessor(epochs, d); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
