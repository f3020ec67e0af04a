package recovery

import (
	"errors"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/wal"
)

// GrantEpochs replaces the epoch file of a separate copy atomically. It makes node a voter, and the
// holder of two epochs: last, that of the copy's last record, whose sync set a promotion has to
// know, and next, after which the new history begins, or 0. dir is the directory of the group.
func GrantEpochs(files vfs.FS, dir, node string, last, next wal.Epoch) error {
	o := failover.StateFileOptions{FS: files, Dir: dir, Name: datadir.Epoch + ".new", Create: true}
	staged := filepath.Join(dir, o.Name)
	if err := files.RemoveAll(staged); err != nil {
		return err
	}
	slots, _, err := failover.OpenSlots(o)
	if err != nil {
		return err
	}
	fence := failover.NewFence(slots)
	for _, e := range []wal.Epoch{last, next} {
		if err == nil && e > fence.Epoch() {
			err = fence.Grant(e, node, wal.SyncSet{Version: 1})
		}
	}
	if err == nil {
		err = fence.SetVoter(true)
	}
	if err := errors.Join(err, fence.Close()); err != nil {
		return err
	}
	return durable.Rename(files, staged, filepath.Join(dir, datadir.Epoch))
}
