package writes

import (
	"context"
	"errors"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
)

// RunRestartable submits fn, which writes at most one record, and waits until that is applied. If
// fn needs the disk, its record is discarded, the data is read without the lock, and fn runs again
// (R22).
func (s *Sequencer) RunRestartable(ctx context.Context, fn func(backend.Sequence) error) error {
	return s.runRestartable(ctx, fromJob, fn)
}

// RunAsClient is like [Sequencer.RunRestartable], but waits and is refused as a client is.
func (s *Sequencer) RunAsClient(ctx context.Context, fn func(backend.Sequence) error) error {
	if err := s.holdClient(ctx); err != nil {
		return err
	}
	return s.runRestartable(ctx, fromClient, fn)
}

func (s *Sequencer) runRestartable(ctx context.Context, from source, fn func(backend.Sequence) error) (err error) {
	done := make(chan error, 1)
	for restarts := 0; ; restarts++ {
		s.submit(ctx, from, func(seq backend.Sequence) error {
			began := time.Now()
			s.mu.overlay.BeginNonblocking(restarts)
			err := fn(seq)
			if miss := s.mu.overlay.EndNonblocking(); miss != nil {
				err = miss
			}
			if from == fromJob {
				s.internalTime.Add(int64(time.Since(began)))
			}
			return err
		}, func(_ wal.LSN, err error) { done <- err })
		select {
		case err = <-done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		miss, missed := errors.AsType[*kv.Miss](err)
		if !missed {
			return err
		}
		if !miss.Fetch() {
			restarts = kv.MaxRestarts
		}
	}
}

// evaluate calls fn. If a read has missed, the miss replaces the result of fn, even a panic,
// because that result is based on incomplete data.
func evaluate(t *kv.Txn, fn func(*kv.Txn) error) (err error) {
	defer func() {
		if miss := t.Missed(); miss != nil {
			_ = recover()
			err = miss
		}
	}()
	return fn(t)
}
