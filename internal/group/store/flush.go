package store

import (
	"context"
	"time"

	"repld/internal/base/quiesce"
	"repld/wal"
)

const (
	// maxReplayBytes is the amount of applied log after which the state is flushed.
	maxReplayBytes     = 64 << 20
	flushCheckInterval = 250 * time.Millisecond
)

// BoundReplay limits how much of the log the next start reads, until ctx ends. Pebble flushes only
// full memtables, and writes to a few hot keys never fill one.
func (s *Store) BoundReplay(ctx context.Context, quiescence *quiesce.Signal) error {
	t := quiescence.Ticker(flushCheckInterval, quiesce.Interval)
	defer t.Stop()
	var before wal.Position
	for failing := false; ; {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		if s.Log.Bytes() <= maxReplayBytes || s.DiskLow() {
			continue
		}
		applied := s.State.Applied()
		err := s.flushIfDue(applied == before)
		if err == nil {
			err = s.Log.SaveEpochs()
		}
		if err != nil && !failing {
			s.o.Logger.Warn("the next start may read more of the log", "error", err)
		}
		before, failing = applied, err != nil
	}
}

func (s *Store) flushIfDue(idle bool) error {
	st, err := s.State.Acquire()
	if err != nil {
		return nil // the state is being replaced
	}
	defer s.State.Release()
	flushed, err := st.DurablyApplied()
	if err != nil || !flushDue(s.Log.Segments(), flushed.LSN, st.Applied().LSN, idle) {
		return err
	}
	return st.Flush()
}

// flushDue reports whether to flush a state that is durable up to flushed. A start reads whole
// segments, so an idle state is also flushed for the last few records of one. Under load, that
// would add small tables between those of full memtables.
func flushDue(segments []wal.SegmentInfo, flushed, applied wal.LSN, idle bool) bool {
	var skippable int64
	for _, s := range segments {
		if flushed <= s.Last && s.Last < applied {
			skippable += s.Size
		}
	}
	return (idle && skippable >= maxReplayBytes) || logBytes(segments, flushed, applied) >= maxReplayBytes
}
