package kv

import (
	"context"
	"fmt"
	"sync"
)

// remains are large collections whose rows were removed, and whose room the files may still have.
type remains struct {
	sync.Mutex
	ids []ID
}

// manyRemains is how many are remembered; Pebble's own compactions come to the others in time.
const manyRemains = 1024

func (r *remains) add(ids []ID) {
	if len(ids) == 0 {
		return
	}
	r.Lock()
	defer r.Unlock()
	r.ids = append(r.ids, ids[:min(len(ids), manyRemains-len(r.ids))]...)
}

func (r *remains) take() []ID {
	r.Lock()
	defer r.Unlock()
	ids := r.ids
	r.ids = nil
	return ids
}

// largeRemains is the least room that is worth writing files anew, with all that they hold besides.
const largeRemains = 4 << 20

// GiveBack has the files give back the room of large collections that were swept since the last call, and of removed rows that are in the way of readers: without it that takes Pebble
// until it has a reason to write them anew. Others read and write meanwhile.
func (s *Store) GiveBack(ctx context.Context) error {
	if s.enter() != nil {
		return nil // whoever has closed it, or was told of its failure, says so
	}
	defer s.gate.leave()
	for _, id := range s.remains.take() {
		if ctx.Err() != nil {
			return nil
		}
		size, err := s.sizeOf(id)
		if err == nil && size >= largeRemains {
			err = s.compactRows(ctx, id)
		}
		if err != nil {
			return fmt.Errorf("reclaim disk space of collection %d: %w", id, err)
		}
	}
	return s.clearLitter(ctx)
}
