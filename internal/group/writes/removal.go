package writes

import (
	"context"
	"errors"
	"slices"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
)

// Removal describes a record that removes items of a kind of kv.Work. If Find or Remove needs the
// disk, both are called again.
type Removal[K any] struct {
	Work kv.Work
	// Find returns the next items.
	Find func(q *kv.Sequencer, now time.Time, limit int) ([]K, error)
	// Remove removes an item, or up to limit of its parts, and returns how much it has removed.
	Remove func(t *kv.Txn, item K, limit int) (int, error)
}

// maxRemovalBytes ends a record early if keys or row names are long.
const maxRemovalBytes = 1 << 20

// SkippedError reports that an item could not be removed and was passed to kv.Sequencer.Skip.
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
		err = s.recordRemovalLocked(seq, now, func(t *kv.Txn) error {
			for ; handled < len(items) && left > 0; handled++ {
				n, err := r.Remove(t, items[handled], left)
				if err != nil {
					return &SkippedError{err} // a miss replaces it
				}
				removed, left = removed+n, left-max(n, 1)
				if t.Size() >= maxRemovalBytes {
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

// maxRemovals is how many records [Sequencer.IsRemoval] remembers at least: 1 MiB of LSNs.
const maxRemovals = 1 << 17

// recordRemovalLocked writes a record that removes data which no client asked to remove.
func (s *Sequencer) recordRemovalLocked(seq backend.Sequence, now time.Time, fn func(*kv.Txn) error) error {
	before := s.mu.last
	err := seq.Record(now, fn)
	if s.mu.last > before { // further records are those of blocked commands
		if len(s.mu.removals) == 2*maxRemovals {
			s.mu.removals = slices.Delete(s.mu.removals, 0, maxRemovals)
		}
		s.mu.removals = append(s.mu.removals, before+1)
	}
	return err
}

// IsRemoval reports whether expiry or eviction is known to have written a record. In the log, an
// eviction looks like DEL and the expiry of a field like HDEL, so only recent records of this
// node's latest epoch are known.
func (s *Sequencer) IsRemoval(epoch wal.Epoch, lsn wal.LSN) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, found := slices.BinarySearch(s.mu.removals, lsn)
	return found && epoch == s.mu.epoch
}
