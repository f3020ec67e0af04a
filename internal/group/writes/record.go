package writes

import (
	"context"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// WriteRecord evaluates fn as one internal record at time now, and waits until everything that it
// read or wrote is committed and applied. fn may run several times; see RunRestartable.
func (s *Sequencer) WriteRecord(ctx context.Context, now time.Time, fn func(*kv.Txn) error) error {
	return s.RunRestartable(ctx, func(seq backend.Sequence) error { return seq.Record(now, fn) })
}
