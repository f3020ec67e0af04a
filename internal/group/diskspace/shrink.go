package diskspace

import (
	"context"
	"time"
)

// shrinkInterval is how often the disk space of large deleted collections is reclaimed.
const shrinkInterval = 5 * time.Second

// RunShrinker periodically reclaims the disk space of deleted data until ctx is done. It runs on
// every node.
func (w *Watcher) RunShrinker(ctx context.Context) error {
	t := time.NewTicker(shrinkInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		st, err := w.o.Store.State.Acquire()
		if err != nil {
			continue // it is being replaced
		}
		if err := st.Shrink(ctx); err != nil && ctx.Err() == nil {
			w.o.Logger.Warn("failed to reclaim the disk space of deleted collections", "error", err)
		}
		w.o.Store.State.Release()
	}
}
