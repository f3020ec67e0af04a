package kv

import (
	"context"
	"fmt"
	"sync"
	"time"

	"repld/internal/kv/layout"
)

// tombstoneStats counts, per collection, the deleted and overwritten rows that iterators skip.
// Lists, sorted sets and streams start iterating after their tombstones, but in a set or hash they
// remain between the live rows until a compaction.
//
// A collection is compacted once skipping has cost as much time as the previous compaction took, so
// compacting never costs much more than it saves.
type tombstoneStats struct {
	sync.Mutex
	steps          map[ID]int64
	lastCompaction time.Duration // duration of the last compaction
}

const (
	ignoredSkips = 32                    // scans that skip no more rows are ignored
	skipCost     = 100 * time.Nanosecond // approximate time to skip one row
	minSkipTime  = 20 * time.Millisecond // minimum time lost before compacting
	// Larger collections are left to Pebble, because Close waits for a running compaction.
	maxCompactBytes = 128 << 20
)

// add records the number of rows skipped by a scan that started at row.
func (l *tombstoneStats) add(row []byte, steps int) {
	if steps <= ignoredSkips || layout.RowClass(row[0]) != layout.RowCollection {
		return
	}
	id, _, ok := layout.SplitRowKey(row)
	if !ok {
		return
	}
	l.Lock()
	defer l.Unlock()
	if l.steps == nil || len(l.steps) > maxTrackedCollections {
		l.steps = map[ID]int64{}
	}
	l.steps[id] += int64(steps)
}

// compactionCandidate returns a collection that is worth compacting, or 0 if there is none.
func (l *tombstoneStats) compactionCandidate() ID {
	l.Lock()
	defer l.Unlock()
	for id, steps := range l.steps {
		if time.Duration(steps)*skipCost >= max(l.lastCompaction, minSkipTime) {
			return id
		}
	}
	return 0
}

// recordCompaction resets the count for id and records how long its compaction took.
func (l *tombstoneStats) recordCompaction(id ID, took time.Duration) {
	l.Lock()
	defer l.Unlock()
	delete(l.steps, id)
	l.lastCompaction = took
}

// compactTombstones compacts at most one collection whose tombstones slow down scans.
func (s *Store) compactTombstones(ctx context.Context) error {
	id := s.tombstones.compactionCandidate()
	if id == 0 {
		return nil
	}
	began := time.Now()
	defer func() { s.tombstones.recordCompaction(id, time.Since(began)) }()
	if size, err := s.collectionDiskSize(id); err != nil || size > maxCompactBytes {
		return err
	}
	if err := s.compactCollection(ctx, id); err != nil {
		return fmt.Errorf("compact deleted rows of collection %d: %w", id, err)
	}
	return nil
}

// collectionDiskSize estimates the disk space that a collection uses.
func (s *Store) collectionDiskSize(id ID) (uint64, error) {
	return s.db.EstimateDiskUsage(layout.AppendRowKey(nil, id, nil), layout.AppendRowKey(nil, id+1, nil))
}

// compactCollection compacts the files that hold rows of a collection.
func (s *Store) compactCollection(ctx context.Context, id ID) error {
	if err := s.flush(); err != nil {
		return err
	}
	return s.compact(ctx, layout.AppendRowKey(nil, id, nil), layout.AppendRowKey(nil, id+1, nil))
}
