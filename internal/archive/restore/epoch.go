package restore

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/wal"
)

// GrantEpochs makes node the holder of each epoch, in order, in the epoch file of a restored
// copy, and a voter. It skips those that are not new. dir is the directory of the group.
func GrantEpochs(dir, node string, epochs ...wal.Epoch) error {
	o := failover.StateFileOptions{FS: vfs.Default, Dir: dir, Name: datadir.Epoch, Create: true}
	slots, _, err := failover.OpenSlots(o)
	if err != nil {
		return err
	}
	fence := failover.NewFence(slots)
	for _, e := range epochs {
		if err == nil && e > fence.Epoch() {
			err = fence.Grant(e, node, wal.SyncSet{Version: 1})
		}
	}
	if err == nil {
		err = fence.SetVoter(true)
	}
	return errors.Join(err, fence.Close())
}
