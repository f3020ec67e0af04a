package writes

import (
	"context"
	"slices"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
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
		return s.recordRemovalLocked(seq, now, func(t *kv.Txn) error {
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
