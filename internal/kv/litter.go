package kv

import (
	"context"
	"fmt"
	"sync"
	"time"

	"repld/internal/kv/layout"
)

// litter counts the removed and replaced rows that walks over a collection had to step over. Lists, sorted sets and streams begin behind theirs; those of a set or hash lie between the living
// ones until the files are written anew. That is done once walks have lost as much time as it took last time, so it never costs much more than it saves.
type litter struct {
	sync.Mutex
	steps map[ID]int64
	took  time.Duration // the last compaction
}

const (
	littleLitter = 32                    // steps of one walk that are not counted
	litterStep   = 100 * time.Nanosecond // about what one takes
	litterLeast  = 20 * time.Millisecond // that is lost before anything is done
	litterMost   = 128 << 20             // bytes of a collection; larger ones are left to Pebble, for closing the state waits for a compaction that runs
)

// add notes the steps of a walk that began at a row.
func (l *litter) add(row []byte, steps int) {
	if steps <= littleLitter || layout.Row(row[0]) != layout.RowCollection {
		return
	}
	id, _, ok := layout.SplitRow(row)
	if !ok {
		return
	}
	l.Lock()
	defer l.Unlock()
	if l.steps == nil || len(l.steps) > manyRemains {
		l.steps = map[ID]int64{}
	}
	l.steps[id] += int64(steps)
}

// due returns a collection that is worth a compaction, 0 if there is none.
func (l *litter) due() ID {
	l.Lock()
	defer l.Unlock()
	for id, steps := range l.steps {
		if time.Duration(steps)*litterStep >= max(l.took, litterLeast) {
			return id
		}
	}
	return 0
}

// cleared notes a compaction.
func (l *litter) cleared(id ID, took time.Duration) {
	l.Lock()
	defer l.Unlock()
	delete(l.steps, id)
	l.took = took
}

// clearLitter compacts one collection, if one is worth it.
func (s *Store) clearLitter(ctx context.Context) error {
	id := s.litter.due()
	if id == 0 {
		return nil
	}
	began := time.Now()
	defer func() { s.litter.cleared(id, time.Since(began)) }()
	if size, err := s.sizeOf(id); err != nil || size > litterMost {
		return err
	}
	if err := s.compactRows(ctx, id); err != nil {
		return fmt.Errorf("compact deleted rows of collection %d: %w", id, err)
	}
	return nil
}

// sizeOf is about what the files have of a collection.
func (s *Store) sizeOf(id ID) (uint64, error) {
	return s.db.EstimateDiskUsage(layout.AppendRow(nil, id, nil), layout.AppendRow(nil, id+1, nil))
}

// compactRows has the files written anew that hold rows of a collection.
func (s *Store) compactRows(ctx context.Context, id ID) error {
	if err := s.flush(); err != nil {
		return err
	}
	return s.compact(ctx, layout.AppendRow(nil, id, nil), layout.AppendRow(nil, id+1, nil))
}
