package writes

import (
	"context"
	"time"

	"repld/internal/base/writelimit"
	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// checkSizeLimit completes the byte counts of a record, and refuses a client's record that adds
// data at the limit. No write waits for eviction.
func (b *sequence) checkSizeLimit(t *kv.Txn) error {
	if err := t.CountBytes(); err != nil || !b.client || !t.ExceedsSizeLimit() {
		return err
	}
	b.signalIfNearlyFull()
	size := b.s.mu.overlay.SizeStatus()
	return writelimit.DataSize.Mark(
		backend.Errorf("OOM", "command not allowed when the data (%d bytes) has reached limits.size (%d bytes): delete keys or raise the limit; replctl usage shows what uses the space",
			size.Used(), size.Limit.Bytes))
}

func (b *sequence) signalIfNearlyFull() {
	if b.client && b.s.mu.overlay.NearlyFull() {
		select {
		case b.s.nearlyFull <- struct{}{}:
		default:
		}
	}
}

// NearlyFull returns a channel that is signaled when a client writes while eviction is due.
func (s *Sequencer) NearlyFull() <-chan struct{} { return s.nearlyFull }

// SizeStatus returns the status after the records in flight, or false if writes are not admitted.
func (s *Sequencer) SizeStatus() (size kv.SizeStatus, open bool) {
	open = s.Inspect(func(q *kv.Evaluator) { size = q.SizeStatus() })
	return size, open
}

// Evict is like WriteRecord for a record that evicts keys. It also passes the kv.Evaluator to fn.
func (s *Sequencer) Evict(ctx context.Context, now time.Time, fn func(*kv.Evaluator, *kv.Txn) error) error {
	return s.RunRestartable(ctx, func(seq backend.Sequence) error {
		return seq.Record(now, func(t *kv.Txn) error {
			t.MarkEviction()
			return fn(s.mu.overlay, t)
		})
	})
}
