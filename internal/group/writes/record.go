package writes

import (
	"context"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
)

// WriteRecord evaluates fn as one internal record at time now, and waits until everything that it
// read or wrote is committed and applied.
func (s *Sequencer) WriteRecord(ctx context.Context, now time.Time, fn func(*kv.Txn) error) error {
	done := make(chan error, 1)
	s.Submit(ctx, func(seq backend.Sequence) error { return seq.Record(now, fn) }, func(_ wal.LSN, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
