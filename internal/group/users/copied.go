package users

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/operate/events"
)

// removalInterval is the pause before a group that refuses writes is asked again.
const removalInterval = time.Second

// readMark returns the value of [rules.CopiedUsersSetting].
func readMark(st *kv.Store) (cluster string, marked bool, err error) {
	v := st.View(time.Time{})
	defer v.Close()
	return v.Setting(rules.CopiedUsersSetting)
}

// refusesStored reports whether the stored users are copied, and await their removal.
func (a *Authority) refusesStored(st *kv.Store) (bool, error) {
	if !a.o.RemoveCopied {
		return false, nil
	}
	cluster, marked, err := readMark(st)
	return marked && cluster == a.o.Cluster, err
}

// settleCopied removes any copied users, or makes them the group's own.
func (a *Authority) settleCopied(t *kv.Txn) (removed []string, err error) {
	cluster, marked, err := t.Setting(rules.CopiedUsersSetting)
	if err != nil || !marked {
		return nil, err
	}
	if a.o.RemoveCopied && cluster == a.o.Cluster {
		rows, err := t.UserRows()
		if err != nil {
			return nil, err
		}
		for _, name := range slices.Sorted(maps.Keys(rows)) { // the copy's ACL file is its own
			if err := t.DeleteUser(name); err != nil {
				return nil, err
			}
		}
		users, _ := splitRows(rows)
		removed = slices.Sorted(maps.Keys(users))
	}
	return removed, t.DropSetting(rules.CopiedUsersSetting)
}

// dropMark runs [Authority.settleCopied] on a node that removes or admits the users, so that later
// actives and backups follow its decision. It returns when that is done, or the term or ctx ends.
func (a *Authority) dropMark(ctx context.Context, t *term) {
	for (a.o.RemoveCopied || a.o.Enabled) && t.epoch == a.o.Epoch() {
		if a.tryDropMark(ctx) == nil || sleep.For(ctx, removalInterval) != nil {
			return
		}
	}
}

func (a *Authority) tryDropMark(ctx context.Context) error {
	st, err := a.o.State.Acquire()
	if err != nil {
		return err
	}
	_, marked, err := readMark(st)
	a.o.State.Release()
	if err != nil || !marked {
		return err
	}
	var removed []string
	err = a.o.Write(ctx, time.Now(), func(txn *kv.Txn) (err error) {
		removed, err = a.settleCopied(txn)
		return err
	})
	if err == nil && removed != nil {
		a.o.Events.Record(events.Security, "users copied from another cluster were removed",
			slog.String("users", strings.Join(removed, ", ")))
	}
	return err
}
