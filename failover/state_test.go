package failover

import (
	"testing"

	"repld/wal"
)

func TestWasActive(t *testing.T) {
	s := State{Tenures: []Tenure{
		{Epoch: 1, Holder: "a", Sync: wal.SyncSet{Version: 1}}, // as a restore leaves it
		{Epoch: 2, Holder: "a", Sync: wal.SyncSet{Version: 2, Members: []string{"b"}}},
		{Epoch: 3, Holder: "b", Sync: wal.SyncSet{Version: 3, Members: []string{"a"}}},
	}}
	for e := range wal.Epoch(5) {
		if got := s.WasActive("a", e); got != (e == 2) {
			t.Errorf("a was active in epoch %d: %t", e, got)
		}
	}
}
