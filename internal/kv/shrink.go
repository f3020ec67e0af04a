package kv

import (
	"context"
	"fmt"
	"sync"
)

// shrinkQueue lists large deleted collections whose rows may still occupy disk space.
type shrinkQueue struct {
	sync.Mutex
	ids []ID
}

// maxTrackedCollections limits the collections that are tracked. Automatic compactions eventually
// reclaim the others.
const maxTrackedCollections = 1024

func (r *shrinkQueue) add(ids []ID) {
	if len(ids) == 0 {
		return
	}
	r.Lock()
	defer r.Unlock()
	r.ids = append(r.ids, ids[:min(len(ids), maxTrackedCollections-len(r.ids))]...)
}

func (r *shrinkQueue) take() []ID {
	r.Lock()
	defer r.Unlock()
	ids := r.ids
	r.ids = nil
	return ids
}

// minShrinkBytes is the least reclaimable space that justifies rewriting files, which hold other
// data too.
const minShrinkBytes = 4 << 20

// Shrink reclaims the disk space of large collections that were swept since the last call, and
// removes tombstones that slow down iterators. Otherwise both would remain until Pebble compacts
// those files for another reason. Reads and writes continue meanwhile.
func (s *Store) Shrink(ctx context.Context) error {
	if s.acquire() != nil {
		return nil // the caller of Close, or OnFatal, reports the reason
	}
	defer s.refs.release()
	for _, id := range s.shrinkQueue.take() {
		if ctx.Err() != nil {
			return nil
		}
		size, err := s.collectionDiskSize(id)
		if err == nil && size >= minShrinkBytes {
			err = s.compactCollection(ctx, id)
		}
		if err != nil {
			return fmt.Errorf("reclaim disk space of collection %d: %w", id, err)
		}
	}
	return s.compactTombstones(ctx)
}
