package writes

import (
	"context"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// Expire removes up to limit expired items in one record and waits until it is applied. It returns
// the number of items and how long it held the sequencer. If find or remove needs the disk, both
// are called again.
func Expire[K any](ctx context.Context, s *Sequencer, now time.Time, find func(*kv.Sequencer, time.Time, int) ([]K, error), remove func(*kv.Txn, K) (bool, error), limit int) (int, time.Duration, error) {
	var due []K
	held, err := s.RunRestartable(ctx, func(seq backend.Sequence) (err error) {
		if due, err = find(s.mu.overlay, now, limit); err != nil || len(due) == 0 {
			return err
		}
		return seq.Record(now, func(t *kv.Txn) error {
			for _, k := range due {
				if _, err := remove(t, k); err != nil {
					return err
				}
			}
			return nil
		})
	})
	switch {
	case err == nil:
		return len(due), held, nil
	case ctx.Err() != nil:
		return 0, 0, nil
	}
	return 0, 0, err
}
