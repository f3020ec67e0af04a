package diskspace

import (
	"context"
	"errors"
	"time"

	"repld/internal/group/store"
	"repld/internal/kv"
)

// reclaimInterval is how often the state looks for key ranges that are worth compacting.
const reclaimInterval = 5 * time.Second

// RunReclaimer removes deleted rows from the state's files until ctx is done. It runs on every
// node.
func (w *Watcher) RunReclaimer(ctx context.Context) error {
	t := time.NewTicker(reclaimInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		w.runCompactions(ctx, func(ctx context.Context, st *kv.Store) error { return st.Reclaim(ctx) })
	}
}

// runCompactions calls compact with the state, and logs its failure.
func (w *Watcher) runCompactions(ctx context.Context, compact func(context.Context, *kv.Store) error) {
	if err := w.o.Store.State.Use(ctx, compact); err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrInterrupted) {
		w.o.Logger.Warn("failed to reclaim the disk space of deleted data", "error", err)
	}
}
