package store

import (
	"context"
	"fmt"
	"time"

	"repld/internal/base/quiesce"
	"repld/wal"
)

// WatchLogStalls returns an error when a log write or sync has been running for longer than limit
// (test/FAULTS.md, D16 and D17). The node then steps down, and nothing that completes later is
// acknowledged (R10). It does the same when the log has been failed for that long, because a
// canceled stream does not report the error of its last sync.
func WatchLogStalls(ctx context.Context, log *wal.Log, limit time.Duration, quiescence *quiesce.Signal) error {
	every := limit / 10
	t := quiescence.Ticker(every, limit)
	defer t.Stop()
	var seen time.Duration // observed duration of the current write; a process pause adds one tick
	var failedFor time.Duration
	for {
		select {
		case <-t.C:
			if err := log.Failed(); err != nil {
				quiescence.Wake()
				if failedFor += every; failedFor >= limit {
					return err
				}
			}
			busy := log.Busy()
			if busy > 0 {
				quiescence.Wake()
			}
			if seen = min(seen+every, busy); seen >= limit {
				err := fmt.Errorf("log write has been running for %s", busy.Round(time.Millisecond))
				log.Fail(err)
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}
