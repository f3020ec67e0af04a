package node

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/restore/rules"
)

// readRestore returns the record of a restore of the whole cluster, and refuses a directory whose
// history that has replaced (R31). A shard learns of restores from its directory instead.
func (m *member) readRestore() (record rules.Record, err error) {
	if m.o.directory() != nil {
		return record, nil
	}
	record, err = rules.ReadRecord(m.o.FS, m.o.Dir)
	if err != nil {
		return record, err
	}
	isReplaced := func(history string) bool { return slices.Contains(record.Replaces, history) }
	if isReplaced(m.members.Get().HistoryID()) {
		return record, replacedError(m.o.FS, m.o.Dir)
	}
	if !record.Basis.IsZero() {
		m.o.Archive.Restored = true
		// A new generation stops the former nodes, so a copy that has never served begins none.
		m.o.Archive.Replaced = func(history string) bool {
			return m.members.Get().Epoch > 0 && isReplaced(history)
		}
	}
	return record, nil
}

// MarkReplaced keeps the data directory of a group that is not a shard from serving its history
// again. It returns the error with which the node has to stop.
func MarkReplaced(files vfs.FS, dir, history string) error {
	record := rules.Record{Admitted: true, Replaces: []string{history}}
	return errors.Join(replacedError(files, dir), rules.WriteRecord(files, dir, record))
}

func replacedError(files vfs.FS, dir string) error {
	return fmt.Errorf("a restore of the cluster has replaced the data in %s, which replctl log dump "+
		"can still read. To join the restored cluster, move that directory aside. To serve this "+
		"data instead, stop the restored cluster, set another archive.url, and remove %s",
		dir, files.PathJoin(dir, datadir.RestoreRecord))
}
