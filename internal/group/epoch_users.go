package group

import (
	"repld/internal/base/datadir"
	"repld/internal/group/restore/rules"
	"repld/internal/kv/layout"
	"repld/wal"
)

// A rollback gives up records, but keeps their changes of users. These follow the epoch-start
// record in its frame, so each node that has the epoch has them too (R43).

// keptUsers returns the changes of users that a point-in-time promotion or a restore would undo,
// or those with which a new group begins.
// Call it before the log is truncated.
func (ew *epochWriter) keptUsers(start wal.EpochStart) (layout.UserChanges, error) {
	end := ew.log.End()
	if start.CutAt != 0 {
		end = start.Previous
	} else if end == (wal.Position{}) && ew.o.FirstUsers != nil {
		return ew.o.FirstUsers(), nil
	}
	kept, err := rules.ReadKeptUsers(ew.o.FS, ew.groupDir())
	if err != nil {
		return nil, err
	}
	if kept.After != end || kept.Changes == nil { // an earlier epoch has written them
		kept = rules.KeptUsers{After: end, Changes: layout.UserChanges{}}
	}
	if start.CutAt == 0 {
		return kept.Changes, nil
	}
	if ew.formerUsers.Load() {
		clear(kept.Changes)
	} else if err := addUserChanges(kept.Changes, ew.log, end, start.CutAt); err != nil {
		return nil, err
	}
	// After a crash that follows the truncation, no log may have them.
	return kept.Changes, kept.Write(ew.o.FS, ew.groupDir())
}

// forgetKeptUsers removes their file once they are committed. It has no effect if it stays.
func (ew *epochWriter) forgetKeptUsers() { _ = rules.KeptUsers{}.Write(ew.o.FS, ew.groupDir()) }

func (ew *epochWriter) groupDir() string {
	return ew.o.FS.PathJoin(ew.o.Dir, datadir.Groups, ew.o.Group)
}

// addUserChanges reads the log from the end of a frame, and adds the changes after an LSN.
func addUserChanges(changes layout.UserChanges, log *wal.Log, from wal.Position, after wal.LSN) error {
	reader, err := log.NewReader(from.LSN)
	if err != nil {
		return err
	}
	defer reader.Close()
	for {
		f, err := reader.TryNext()
		if f == nil || err != nil {
			return err
		}
		if err := changes.AddFrame(f, after); err != nil {
			return err
		}
	}
}
