package inplace

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/archive/restore"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/platform"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
)

// buildCopy restores the group's data, and leaves it where the node finds it.
func (r *Restore) buildCopy(ctx context.Context, source archive.Options) (copied restore.Result, err error) {
	o := r.o.Copy
	if r.o.Node != nil {
		o.Dir, o.Force, o.Reserve = r.o.Group.RestoringDir, false, max(1, r.o.Group.DiskReserve)
		if err := removeUnlessLocked(o.Dir); err != nil { // left by an earlier run
			return copied, err
		}
	}
	o.Of, o.Roster, o.HasPartialImport = source.Cluster, r.membership.Roster, r.inspectCopy
	if err := restore.Prepare(ctx, &o, source); err != nil {
		return copied, err
	}
	if err := r.addArchivedHistories(ctx, o.Archive); err != nil {
		return copied, err
	}
	needed, err := r.awaitArchive(ctx, o)
	if err != nil {
		return copied, err
	}
	r.record.Add = slices.DeleteFunc(slices.Clone(r.membership.Members), func(m shardrestore.Member) bool { return m.Name == o.Node })
	o.Files = map[string][]byte{shardrestore.RecordFile: r.record.Encode()}
	maps.Copy(o.Files, r.membership.Files)
	o.BeforeInstall = func(copied restore.Result) error { return r.checkEnd(copied, needed) }
	if copied, err = restore.Run(ctx, o); r.o.Node == nil {
		return copied, err
	}
	if err != nil {
		return copied, errors.Join(err, removeUnlessLocked(o.Dir))
	}
	if needed != 0 && r.current.Open {
		copied.Ends = time.Time{} // nothing is missing
	}
	copied.Dir = r.o.Group.DataDir
	return copied, filepath.WalkDir(o.Dir, func(path string, _ fs.DirEntry, err error) error {
		platform.InheritOwner(path)
		return err
	})
}

// inspectCopy refuses a copy that could not serve in the place of the group (R23), and reports
// whether it ends inside an import.
func (r *Restore) inspectCopy(state *kv.ReadView) (partial bool, err error) {
	record, found, err := state.Setting(shardrestore.SlotsSetting)
	if found {
		err = shardrestore.CheckSlots(record, r.o.Group.SlotSpace, r.group)
	}
	if err == nil {
		partial, err = migrate.HasPartialImport(state)
	}
	switch {
	case err != nil:
		return false, err
	case r.o.Node != nil && (partial || !found):
		return false, admin.RefusedErrorf("the recovery target is inside an import, or before the group served, " +
			"so nothing was changed; choose another target")
	}
	return partial, nil
}

func removeUnlessLocked(dir string) error {
	if !durable.Exists(vfs.Default, dir) {
		return nil
	}
	lock, err := datadir.Lock(vfs.Default, dir)
	if err != nil {
		return fmt.Errorf("another restore of the group is running: %w", err)
	}
	return errors.Join(lock.Close(), os.RemoveAll(dir))
}
