package history

import (
	"slices"
	"testing"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/wal"
)

func TestRestoresDifferFromFailovers(t *testing.T) {
	epochs := []admin.Epoch{
		{Epoch: 1500, Source: fromJournal}, // earlier ones are forgotten
		{Epoch: 2500, Source: fromTenure},
		{Epoch: 2501, Source: fromTenure},
		{Epoch: 2502, Source: FromLog},
		{Epoch: 3503, Source: FromLog}, // the reserved one is forgotten
		{Epoch: 3504, Source: FromLog},
		{Epoch: failover.DataLossEpoch("b", []string{"a", "b"}, 3504), Source: FromLog},
	}
	markRestores(epochs)
	var got []wal.Epoch
	for _, e := range epochs {
		if e.Restored {
			got = append(got, e.Epoch)
		}
	}
	if !slices.Equal(got, []wal.Epoch{2500, 2501, 3503}) {
		t.Errorf("restored: %v", got)
	}
}
