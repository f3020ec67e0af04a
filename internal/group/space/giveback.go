package space

import (
	"context"
	"time"
)

// giveBackEvery is how often the room of large collections that are gone is given back.
const giveBackEvery = 5 * time.Second

// GiveBack has the state's files shrink by what was deleted, on each node.
func (w *Watcher) GiveBack(ctx context.Context) error {
	t := time.NewTicker(giveBackEvery)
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
		if err := st.GiveBack(ctx); err != nil && ctx.Err() == nil {
			w.o.Logger.Warn("failed to reclaim the disk space of deleted collections", "error", err)
		}
		w.o.Store.State.Release()
	}
}
