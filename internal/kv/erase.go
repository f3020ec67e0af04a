package kv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/durable"
	"repld/internal/base/sleep"
	"repld/internal/kv/compactions"
)

// ErrOldReader means that a reader keeps rows that [Store.Erase] has to remove.
var ErrOldReader = errors.New("an older state is still being read")

// afterAllRows is a key that no row has or follows.
const afterAllRows = "\xfe"

// EraseOptions configure [Store.Erase]. Only Progress may be nil.
type EraseOptions struct {
	Room     int64 // see [Store.CompactAll], as for Progress
	Progress func(done, total int64)
	// RenewReaders makes the readers that keep a snapshot for good take a new one.
	RenewReaders func(context.Context) error
	// Patience limits each wait for other readers.
	Patience time.Duration
	// Waiting, if set, is called once if an older snapshot delays the compaction noticeably.
	Waiting func()
}

// Erase durably removes from the state's directory every key and value that was deleted or
// overwritten before the call. Reads and writes continue. The design of package purge explains why
// a compaction is not enough.
func (s *Store) Erase(ctx context.Context, o EraseOptions) error {
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	for _, step := range []func() error{
		func() error { return s.awaitOldSnapshots(ctx, o) },
		func() error { return s.CompactAll(ctx, o.Room, o.Progress) },
		func() error { return s.rewritePinnedTables(ctx) },
		func() error { return s.replaceManifest(ctx) },
		func() error { return s.awaitObsoleteTables(ctx, o.Patience) },
	} {
		if err := cmp.Or(step(), context.Cause(ctx)); err != nil {
			return err
		}
	}
	return durable.SyncDir(s.o.FS, s.o.Dir)
}

// awaitOldSnapshots waits until every snapshot sees all that was applied before the call.
func (s *Store) awaitOldSnapshots(ctx context.Context, o EraseOptions) error {
	if err := s.Flush(); err != nil {
		return err
	}
	db := engineOf(s).db
	levels, err := db.SSTables()
	if err != nil {
		return readError("list tables", err)
	}
	var last pebble.SeqNum
	for _, t := range slices.Concat(levels...) {
		last = max(last, t.LargestSeqNum)
	}
	if err := o.RenewReaders(ctx); err != nil {
		return err
	}
	report := time.Now().Add(time.Second)
	return sleep.Until(ctx, o.Patience, func() error {
		if o.Waiting != nil && time.Now().After(report) {
			o.Waiting()
			o.Waiting = nil
		}
		if open := db.Metrics().Snapshots; open.Count > 0 && open.EarliestSeqNum <= last {
			return ErrOldReader
		}
		return nil
	})
}

// rewritePinnedTables rewrites the tables of the last level that have old versions or tombstones.
// A snapshot has made a compaction keep those, or the table was moved there as it was.
func (s *Store) rewritePinnedTables(ctx context.Context) error {
	tables, err := s.listTables()
	if err != nil {
		return err
	}
	for _, t := range tables {
		if t.Bottom && t.HasDeadRows {
			if err := s.rewriteTable(ctx, t); err != nil {
				return err
			}
		}
	}
	return nil
}

// rewriteTable compacts a table of the last level. Pebble does that only for newer rows in or
// around it, so rewriteTable writes such rows again.
func (s *Store) rewriteTable(ctx context.Context, t compactions.Table) error {
	const attempts = 10 // an automatic compaction may take the rows around it one by one
	for range attempts {
		rows, err := s.rowsThatSpan(t.Range)
		if err != nil {
			return err
		}
		if err := s.writeAgain(rows); err != nil {
			return err
		}
		err = s.compact(ctx, rows[0], append(rows[len(rows)-1], 0))
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		now, err := s.listTables()
		if !slices.ContainsFunc(now, func(n compactions.Table) bool { return n.Number == t.Number }) {
			return err
		}
	}
	return fmt.Errorf("no compaction has rewritten table %d", t.Number)
}

// rowsThatSpan returns a live row in r, or else one on each side. It never returns the key of a
// deleted row, because writing that again would keep it in a file.
func (s *Store) rowsThatSpan(r compactions.Range) ([][]byte, error) {
	it, err := engineOf(s).db.NewIter(nil)
	if err != nil {
		return nil, readError("find a row", err)
	}
	before, after := compactions.Everything.From, []byte(afterAllRows)
	if it.SeekGE(r.From) {
		after = bytes.Clone(it.Key())
	}
	if bytes.Compare(after, r.From) >= 0 && bytes.Compare(after, r.To) < 0 {
		return [][]byte{after}, it.Close()
	}
	if it.SeekLT(r.From) {
		before = bytes.Clone(it.Key())
	}
	return [][]byte{before, after}, it.Close()
}

// writeAgain gives rows a new version with their present value or absence. No reader can tell, so
// the caches need not know.
func (s *Store) writeAgain(rows [][]byte) error {
	if err := s.lockApply(); err != nil {
		return err
	}
	defer s.apply.Unlock()
	if err := s.drainBufferLocked(); err != nil {
		return err
	}
	db := engineOf(s).db
	snapshot := db.NewSnapshot() // for a large batch, as in writeToPebble
	defer snapshot.Close()
	batch := new(pebble.Batch)
	for _, row := range rows {
		value, found, err := pebbleRow(db, row, nil)
		switch {
		case err != nil:
		case found:
			err = batch.Set(row, value, nil)
		default:
			err = batch.Delete(row, nil)
		}
		if err != nil {
			return err
		}
	}
	defer s.health.startStallTimer("commit", s.o.StallLimit).Stop()
	return db.Apply(batch, pebble.NoSync)
}

// awaitObsoleteTables waits until each present table file has been deleted, or is known to be in
// use. An iterator keeps the files that compactions have replaced.
func (s *Store) awaitObsoleteTables(ctx context.Context, patience time.Duration) error {
	names, err := s.o.FS.List(s.o.Dir)
	if err != nil {
		return err
	}
	return sleep.Until(ctx, patience, func() error {
		levels, err := engineOf(s).db.SSTables()
		if err != nil {
			return readError("list tables", err)
		}
		live := map[string]bool{}
		for _, t := range slices.Concat(levels...) {
			live[t.BackingSSTNum.String()+".sst"] = true
		}
		names = slices.DeleteFunc(names, func(name string) bool {
			if !IsTable(name) || live[name] {
				return true
			}
			found, err := durable.Exists(s.o.FS, s.o.FS.PathJoin(s.o.Dir, name))
			return !found && err == nil
		})
		if len(names) > 0 {
			return ErrOldReader
		}
		return nil
	})
}
