package salvage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/wal"
)

// writeBatch decides on a batch of keys and writes the unmodified ones as one record. Clients may
// write between the history scan and this write. A watcher, registered under the sequencer's lock
// before the scan, detects that.
func (s *job) writeBatch(ctx context.Context, seen *conflictScanner, batch []linkedKeys) error {
	if len(batch) == 0 {
		return nil
	}
	for range salvageTries {
		w := new(backend.Watcher)
		w.MarkExisting()
		done, err := s.tryWriteBatch(ctx, seen, batch, w)
		s.o.Group.Unwatch(w)
		if errors.Is(err, kv.ErrTooLarge) {
			return s.splitBatch(ctx, seen, batch)
		}
		if done || err != nil {
			return err
		}
	}
	return fmt.Errorf("the batch that includes key %q was not written, because clients keep modifying its keys", batch[0][0].Key)
}

// splitBatch writes a batch that exceeds the limits of a record. A unit that does so alone becomes
// a conflict.
func (s *job) splitBatch(ctx context.Context, seen *conflictScanner, batch []linkedKeys) error {
	if len(batch) == 1 {
		for _, k := range batch[0] {
			k.verdict, k.reason = admin.SalvageConflict, reasonTooLarge
		}
		s.noteObstacles(batch[0])
		return nil
	}
	s.isSplitting = true
	defer func() { s.isSplitting = false }()
	for single := range slices.Chunk(batch, 1) {
		if err := s.writeBatch(ctx, seen, single); err != nil {
			return err
		}
	}
	return nil
}

// errOnlyDecided discards the record of a pass that only decides. Such a pass builds the record all
// the same, because nothing else shows whether it fits.
var errOnlyDecided = errors.New("the record is not to be written")

// errNewObstacle discards a record that may have a part of a component, because a client has just
// changed one of its keys.
var errNewObstacle = errors.New("the batch must be decided again")

func (s *job) decideBatch(t *kv.Txn, batch []linkedKeys) error {
	t.MarkSalvage()
	for _, u := range batch {
		if err := s.decideAndWrite(t, u); err != nil {
			return fmt.Errorf("key %.200q of database %d: %w", u[0].Key, u[0].Database, err)
		}
	}
	if s.noteObstacles(slices.Concat(batch...)) && s.phase != phaseTargets {
		return errNewObstacle
	}
	if !s.writes() {
		return errOnlyDecided
	}
	if s.writesPartOfComponent(batch) {
		return s.markUnfinished(t)
	}
	return nil
}

// writes reports whether the present phase keeps its records.
func (s *job) writes() bool { return s.req.Apply && s.phase != "" && s.phase != phaseTargets }

func (s *job) tryWriteBatch(ctx context.Context, seen *conflictScanner, batch []linkedKeys, w *backend.Watcher) (bool, error) {
	at, err := s.submit(ctx, func(seq backend.Sequence) error {
		for _, k := range slices.Concat(batch...) {
			seq.Watch(k.Database, [][]byte{[]byte(k.Key)}, w)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	if err := seen.scanTo(ctx, at); err != nil {
		return false, err
	}
	stale := false
	_, err = s.submit(ctx, func(seq backend.Sequence) error {
		if stale = w.Dirty(); stale {
			return nil
		}
		err := errNewObstacle
		for errors.Is(err, errNewObstacle) {
			err = seq.Record(s.now, func(t *kv.Txn) error { return s.decideBatch(t, batch) })
		}
		if errors.Is(err, errOnlyDecided) {
			return nil
		}
		return err
	})
	return !stale && err == nil, err
}

// runTxn runs fn as one record and waits for its outcome.
func (s *job) runTxn(ctx context.Context, fn func(*kv.Txn) error) (wal.LSN, error) {
	return s.submit(ctx, func(seq backend.Sequence) error { return seq.Record(s.now, fn) })
}

// submit evaluates fn in the sequencer and waits for its outcome.
func (s *job) submit(ctx context.Context, fn func(backend.Sequence) error) (wal.LSN, error) {
	type outcome struct {
		lsn wal.LSN
		err error
	}
	done := make(chan outcome, 1)
	s.o.Group.Submit(ctx, fn, func(lsn wal.LSN, err error) { done <- outcome{lsn, err} })
	select {
	case o := <-done:
		return o.lsn, o.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}
