package writes

import (
	"context"
	"errors"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// Removal describes a record that removes items of a kind of kv.Work. If Find or Remove needs the
// disk, both are called again.
type Removal[K any] struct {
	Work kv.Work
	// Find returns the next items.
	Find func(q *kv.Evaluator, now time.Time, limit int) ([]K, error)
	// Remove removes an item, or up to limit of its parts, and returns how much it has removed.
	Remove func(t *kv.Txn, item K, limit int) (int, error)
}

// maxRemovalBytes ends a record early if keys or row names are long.
const maxRemovalBytes = 1 << 20

// SkippedError reports that an item could not be removed and was passed to kv.Evaluator.Skip.
type SkippedError struct{ Err error }

func (e *SkippedError) Error() string { return e.Err.Error() }

// Removed is the result of a Removal.
type Removed struct {
	Items int  // calls of Remove
	Total int  // of their results
	More  bool // the record has reached its limit
}

// Run writes one record and waits until it is applied. The record ends when the results of Remove
// add up to limit. An item counts as at least 1 toward that.
func (r Removal[K]) Run(ctx context.Context, s *Sequencer, now time.Time, limit int) (Removed, error) {
	var handled, removed, left int
	err := s.RunRestartable(ctx, func(seq backend.Sequence) error {
		q := s.mu.overlay
		handled, removed, left = 0, 0, limit
		items, err := r.Find(q, now, limit)
		if err != nil || len(items) == 0 {
			return err
		}
		err = seq.Record(now, func(t *kv.Txn) error {
			t.MarkExpiry()
			if r.Work.Invisible() {
				t.AllowWhileFrozen()
			}
			for ; handled < len(items) && left > 0; handled++ {
				n, err := r.Remove(t, items[handled], left)
				if err != nil {
					return &SkippedError{err} // a miss replaces it
				}
				removed, left = removed+n, left-max(n, 1)
				if t.Size()+t.DroppedBytes() >= maxRemovalBytes {
					left = 0
				}
			}
			return nil
		})
		if _, skipped := errors.AsType[*SkippedError](err); skipped {
			q.Skip(r.Work, handled)
		} else if err == nil {
			q.Advance(r.Work, handled)
		}
		return err
	})
	if err != nil {
		return Removed{}, err
	}
	return Removed{handled, removed, left <= 0}, nil
}
