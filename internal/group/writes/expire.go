package writes

import (
	"context"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
)

// Expire removes up to limit expired items in one record and waits until it is applied. It returns
// the number of items and how long it held the sequencer.
func Expire[K any](ctx context.Context, s *Sequencer, now time.Time, find func(*kv.Sequencer, time.Time, int) ([]K, error), remove func(*kv.Txn, K) (bool, error), limit int) (int, time.Duration, error) {
	type outcome struct {
		n    int
		held time.Duration
		err  error
	}
	var out outcome
	done := make(chan outcome, 1)
	s.Submit(ctx, func(seq backend.Sequence) error {
		began := time.Now()
		defer func() { out.held = time.Since(began) }()
		due, err := find(s.mu.overlay, now, limit)
		if err != nil || len(due) == 0 {
			return err
		}
		out.n = len(due)
		return seq.Record(now, func(t *kv.Txn) error {
			for _, k := range due {
				if _, err := remove(t, k); err != nil {
					return err
				}
			}
			return nil
		})
	}, func(_ wal.LSN, err error) {
		out.err = err
		done <- out
	})
	select {
	case o := <-done:
		if o.err != nil {
			return 0, 0, o.err
		}
		return o.n, o.held, nil
	case <-ctx.Done():
		return 0, 0, nil
	}
}
