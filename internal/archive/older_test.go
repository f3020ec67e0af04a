package archive

import (
	"testing"

	"repld/wal"
)

// R38: records that a rollback has discarded expire with their epoch, however high their LSNs are.
func TestDiscardedChunkPrecedesLaterEpochs(t *testing.T) {
	backups := []Backup{{Position: wal.Position{Epoch: 2, LSN: 60}}}
	for end, want := range map[wal.Position]bool{
		{Epoch: 1, LSN: 500}: true, {Epoch: 2, LSN: 60}: true, {Epoch: 2, LSN: 61}: false, {Epoch: 3, LSN: 50}: false,
	} {
		if got := (Chunk{End: end}).precedes(backups); got != want {
			t.Errorf("a chunk that ends at %v: %t", end, got)
		}
	}
}
