package store

import (
	"context"
	"time"

	"repld/internal/base/quiesce"
)

const (
	warmInterval = time.Second
	// warmPauseFactor limits the share of time spent on a state with many tables.
	warmPauseFactor = 20
)

// KeepWarm calls kv.Store.Warm on the current state until ctx ends.
func (s *Store) KeepWarm(ctx context.Context, quiescence *quiesce.Signal) error {
	t := quiescence.Ticker(warmInterval, quiesce.Interval)
	defer t.Stop()
	for next := time.Now(); ; {
		if began := time.Now(); !began.Before(next) {
			s.warm()
			next = began.Add(warmPauseFactor * time.Since(began))
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *Store) warm() {
	st, err := s.State.Acquire()
	if err != nil {
		return // the state is being replaced
	}
	defer s.State.Release()
	if err := st.Warm(); err != nil {
		s.o.Logger.Warn("failed to prepare the state for reads", "error", err)
	}
}
