package node

import (
	"errors"
	"fmt"
	"os"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/wal"
)

// setAsideSingleNode makes the directory fresh again if it was started as a single node by mistake,
// and no client has written to it. It refuses the directory of any other node with data. The
// identity is removed last, so a start that is interrupted in between completes the move.
func (w *Witness) setAsideSingleNode() error {
	fs, dir := w.o.FS, w.o.Dir
	aside := fs.PathJoin(dir, datadir.FormerDataNode)
	hasLog, logErr := durable.Exists(fs, fs.PathJoin(w.groupDir(), datadir.Log))
	moved, asideErr := durable.Exists(fs, aside)
	if err := errors.Join(logErr, asideErr); err != nil {
		return err
	}
	if hasLog && !w.isBlankMember() {
		if _, err := w.readIdentity(); err != nil {
			return err
		}
		if moved || !w.wasUnusedSingleNode() {
			return fmt.Errorf("data directory %s holds the log of a data node: give the witness an empty one", dir)
		}
		w.logger.Warn("the directory was used by a single node without data; moving its files away", "to", aside)
		if err := fs.Rename(w.groupDir(), aside); err != nil {
			return err
		}
		if err := errors.Join(durable.SyncDir(fs, fs.PathJoin(dir, datadir.Groups)), durable.SyncDir(fs, dir)); err != nil {
			return err
		}
		moved = true
	}
	if found, err := durable.Exists(fs, w.groupDir()); !moved || found || err != nil {
		return err
	}
	for _, name := range []string{datadir.Reserve, datadir.IdentityFile} {
		if err := fs.Remove(fs.PathJoin(dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return durable.SyncDir(fs, dir)
}

// isBlankMember reports whether the directory knows other nodes, and its log has never had a
// record. That is what a witness leaves if it is started as a data node by mistake. Its epoch file
// and its votes are still valid, so the directory stays as it is.
func (w *Witness) isBlankMember() bool {
	members, err := failover.ReadMembers(w.o.FS, w.groupDir())
	if err != nil || len(members.Others(w.o.Name)) == 0 {
		return false
	}
	log, err := wal.ReadEpochs(w.o.FS, w.o.FS.PathJoin(w.groupDir(), datadir.Log), func(*wal.Frame) {})
	return err == nil && log.End.LSN == 0
}

// wasUnusedSingleNode reports whether the directory knows no other node, and has its whole log,
// which contains its own promotion but no write. It returns false if it cannot tell.
func (w *Witness) wasUnusedSingleNode() bool {
	members, err := failover.ReadMembers(w.o.FS, w.groupDir())
	if err != nil || len(members.Others(w.o.Name)) > 0 {
		return false
	}
	var harmless wal.LSN
	log, err := wal.ReadEpochs(w.o.FS, w.o.FS.PathJoin(w.groupDir(), datadir.Log), func(f *wal.Frame) {
		_ = f.Each(func(r wal.Record) error { // records that cannot be read are not counted
			if !r.Kind.Effects() {
				harmless++
			}
			return nil
		})
	})
	return err == nil && harmless > 0 && log.End.LSN == harmless
}
