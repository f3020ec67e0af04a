package users

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/kv"
	"repld/internal/operate/events"
)

// copiedSetting names the cluster from which all stored users were copied. The first change of
// users deletes it.
const copiedSetting = "users-copied-from"

// removalInterval is the pause before a group that refuses writes is asked again.
const removalInterval = time.Second

// MarkCopied records that the stored users are those of another cluster.
func MarkCopied(t *kv.Txn, cluster string) error { return t.StoreSetting(copiedSetting, cluster) }

// refusesStored reports whether the stored users are copied, and await their removal.
func (a *Authority) refusesStored(st *kv.Store) (bool, error) {
	if !a.o.RemoveCopied {
		return false, nil
	}
	v := st.View(time.Time{})
	defer v.Close()
	_, copied, err := v.Setting(copiedSetting)
	return copied, err
}

// settleCopied removes any copied users, or makes them the group's own.
func (a *Authority) settleCopied(t *kv.Txn) (removed []string, err error) {
	if _, copied, err := t.Setting(copiedSetting); err != nil || !copied {
		return nil, err
	}
	if a.o.RemoveCopied {
		users, err := t.Users()
		if err != nil {
			return nil, err
		}
		removed = slices.Sorted(maps.Keys(users))
	}
	for _, name := range removed {
		if err := t.DeleteUser(name); err != nil {
			return nil, err
		}
	}
	return removed, t.DropSetting(copiedSetting)
}

// removeCopied deletes the users that this node refuses, so that neither a backup nor a reshard
// passes them on. It returns when they are gone, or the term or ctx has ended.
func (a *Authority) removeCopied(ctx context.Context, t *term) {
	for a.o.RemoveCopied && t.epoch == a.o.Epoch() {
		if a.tryRemoveCopied(ctx) == nil || sleep.For(ctx, removalInterval) != nil {
			return
		}
	}
}

func (a *Authority) tryRemoveCopied(ctx context.Context) error {
	st, err := a.o.State.Acquire()
	if err != nil {
		return err
	}
	refused, err := a.refusesStored(st)
	a.o.State.Release()
	if err != nil || !refused {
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
