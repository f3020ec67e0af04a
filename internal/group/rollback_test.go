package group

import (
	"testing"

	"repld/wal"
)

// R3: after a VM rollback that includes memory, an active may learn of a later epoch under its own
// name. It commits nothing more in the older epoch, even if it needs no acks.
func TestNothingCommitsUnderANewerEpochOfOurOwn(t *testing.T) {
	t.Parallel()
	g := openStoppedGroup(t, 0, nil)
	alone := wal.SyncSet{Version: 1, Members: ours.Members}
	check(t, g.Fence.Grant(1, "a", alone))
	first, err := g.writer.start(t.Context(), wal.EpochStart{Epoch: 1, Holder: "a", Sync: alone})
	check(t, err)
	t.Cleanup(func() { check(t, g.writer.stop()) })

	check(t, g.Fence.Observe(2, "a", alone))
	g.writer.onDurable(wal.Position{Epoch: 1, LSN: first + 1})
	if at := g.Commit.LSN(); at != first {
		t.Fatalf("committed up to %d of epoch 1 after epoch 2 was known", at)
	}
}
