package inplace

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/reshard/protocol"
	"repld/internal/restore/builder"
	"repld/internal/restore/rules"
)

// buildCopy restores the group's data, and leaves it where the node finds it.
func (r *Restore) buildCopy(ctx context.Context, source archive.Options) (copied builder.Result, err error) {
	o := r.o.Copy
	if r.o.Node != nil {
		o.Dir, o.Force, o.Reserve = r.o.Group.RestoringDir, false, max(1, r.o.Group.DiskReserve)
		if err := removeUnlessLocked(o.Dir); err != nil { // left by an earlier run
			return copied, err
		}
	}
	o.Of, o.Roster, o.HasPartialImport = source.Cluster, r.membership.Roster, r.inspectCopy
	if err := builder.Prepare(ctx, &o, source); err != nil {
		return copied, err
	}
	if err := r.newRequest(ctx, o.Archive); err != nil {
		return copied, err
	}
	if r.o.Node != nil {
		if _, err := r.preview(ctx); err != nil {
			return copied, err
		}
	}
	r.record.Add = slices.DeleteFunc(slices.Clone(r.membership.Members), func(m rules.Member) bool { return m.Name == o.Node })
	o.Files = map[string][]byte{}
	maps.Copy(o.Files, r.membership.Files)
	o.BeforeInstall = func(copied builder.Result) error {
		if o.Epoch != 0 || (!o.ToTime.IsZero() && copied.Ends.IsZero()) {
			r.record.Request.ToLSN = copied.Position.LSN
		}
		r.record.RecoveryPoint = copied.RecoveryPoint
		o.Files[rules.RecordFile] = r.record.Encode()
		if before := r.o.Copy.BeforeInstall; before != nil {
			return before(copied)
		}
		return nil
	}
	if copied, err = builder.Run(ctx, o); r.o.Node == nil {
		return copied, err
	}
	if err != nil {
		return copied, errors.Join(err, removeUnlessLocked(o.Dir))
	}
	copied.Dir = r.o.Group.DataDir
	return copied, builder.InheritOwner(o.Dir)
}

// inspectCopy refuses a copy that could not serve in the place of the group (R23), and reports
// whether it ends inside an import.
func (r *Restore) inspectCopy(state *kv.ReadView) (partial bool, err error) {
	record, found, err := state.Setting(rules.SlotsSetting)
	if found {
		err = cmp.Or(rules.CheckSlots(record, r.o.Group.SlotSpace, r.group),
			rules.CheckRanges(record, r.o.Group.Slots))
	}
	if err == nil && !r.o.Latest {
		err = CheckAfterCutOver(state)
	}
	if err == nil {
		partial, err = migrate.HasPartialImport(state)
	}
	switch {
	case err != nil:
		return false, err
	case !found, r.o.Node != nil && partial:
		return false, admin.RefusedErrorf("the recovery target is inside an import, or before the group served, " +
			"so nothing was changed; choose another target")
	}
	return partial, nil
}

// CheckAfterCutOver refuses a state from the time when a reshard was copying to the group. The
// restored group would resume that copy, and so neither undo a mistake nor keep the later writes.
func CheckAfterCutOver(state *kv.ReadView) error {
	if copying, err := kv.HasPartialCopy(state); !copying || err != nil {
		return err
	}
	var plan protocol.Plan
	if text, found, _ := state.Setting(protocol.TargetSetting + "/plan"); found {
		_ = json.Unmarshal([]byte(text), &plan) // it only supplies a name for the message
	}
	return admin.RefusedErrorf("the recovery target is before the cut-over of a reshard, when the "+
		"group did not yet serve, so nothing was changed; that time is in the archive of the old "+
		"cluster: run replctl restore DIR --from URL --of %s --as NAME",
		cmp.Or(plan.From.Name, "CLUSTER"))
}

func removeUnlessLocked(dir string) error {
	if found, err := durable.Exists(vfs.Default, dir); !found {
		return err
	}
	lock, err := datadir.Lock(vfs.Default, dir)
	if err != nil {
		return fmt.Errorf("another restore of the group is running: %w", err)
	}
	return errors.Join(lock.Close(), os.RemoveAll(dir))
}
