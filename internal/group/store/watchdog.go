package store

import (
	"context"
	"fmt"
	"time"

	"repld/internal/base/doze"
	"repld/wal"
)

// Watchdog returns an error when the log's present write or sync has been running for longer than limit (FAULTS D16, D17): the node steps down, and nothing that it completes later
// is acked (R10).
func Watchdog(ctx context.Context, log *wal.Log, limit time.Duration, bell *doze.Bell) error {
	every := limit / 10
	t := bell.Ticker(every, limit)
	defer t.Stop()
	var seen time.Duration // how long the present write was seen to run; a process that stood still saw one tick of it
	for {
		select {
		case <-t.C:
			busy := log.Busy()
			if busy > 0 {
				bell.Ring()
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
