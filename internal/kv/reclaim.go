package kv

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/compactions"
	"repld/internal/kv/layout"
	"repld/internal/kv/tables"
)

// recordRead counts a read of Pebble with the given cost per sublevel.
func (s *Store) recordRead(cost int64) {
	s.waste.RecordRead(cost)
	s.pacer.RecordRead()
}

// ExcessSublevels returns how far compactions are behind the writes, which should then slow down.
func (s *Store) ExcessSublevels() int {
	excess := s.pacer.ExcessSublevels(s.Sublevels())
	if excess > 0 {
		engineOf(s).compactions.Begin()
	}
	return excess
}

// recordSkipped charges the rows that a scan has skipped in Pebble to its collection, or to its row
// class.
func (s *Store) recordSkipped(rows rowRange, n int) {
	if n == 0 {
		return
	}
	if s.skippedRows.Add(uint64(n)); n < compactions.MinSkippedRows || len(rows.from) == 0 {
		return
	}
	area := rows.from[:1]
	if _, name, ok := layout.SplitRowKey(rows.from); ok && layout.RowClass(area[0]) == layout.RowCollection {
		area = rows.from[:len(rows.from)-len(name)]
	}
	s.waste.RecordSkipped(area, compactions.Range{From: rows.from, To: rows.to}, n)
}

// recordDeletions charges the range deletions of a commit.
func (s *Store) recordDeletions(g *applyBatch) {
	for _, id := range g.swept {
		s.waste.RecordRangeDelete(compactions.Range{From: layout.AppendRowKey(nil, id, nil), To: layout.AppendRowKey(nil, id+1, nil)})
	}
	if g.clears {
		s.waste.RecordRangeDelete(compactions.Everything)
	}
}

// Reclaim compacts the key ranges whose deleted rows or sublevels have cost more than that, until
// none is left. Reads and writes continue meanwhile. A node calls it every few seconds in every
// role; it does nothing if nothing has happened since the last call.
func (s *Store) Reclaim(ctx context.Context) error {
	if s.acquire() != nil {
		return nil // the caller of Close, or OnFatal, reports the reason
	}
	defer s.release()
	round, ok := s.waste.BeginRound(s.Sublevels(), compactions.Sizes{
		Range: func(r compactions.Range) int64 {
			n, _ := engineOf(s).db.EstimateDiskUsage(r.From, r.To) // listTables reports errors
			return int64(n)
		},
		MeanRow: func(rows [][]byte) int64 { return engineOf(s).tables.MeanDeletedBytes(ctx, rows, false) },
	})
	for ok && ctx.Err() == nil {
		tables, err := s.weighTables(ctx)
		if err != nil || ctx.Err() != nil {
			return err
		}
		switch step := round.Next(tables); {
		case step.Flush:
			err = s.flush()
		case step.Compact.To != nil:
			s.o.Logger.Debug("compacting a key range", "reason", step.Reason, "bytes", step.Bytes)
			err = s.compact(ctx, step.Compact.From, step.Compact.To)
		default:
			ok = false
		}
		if err != nil {
			return fmt.Errorf("reclaim: %w", err)
		}
	}
	return nil
}

// weighTables is like listTables, and also sets PointDeletedBytes. That changes little while a
// table exists, so it is computed once.
func (s *Store) weighTables(ctx context.Context) ([]compactions.Table, error) {
	list, err := s.listTables()
	if err == nil && slices.ContainsFunc(list, s.lacksWeight) {
		err = s.refreshTables() // the reader must know the tombstones
	}
	if err != nil {
		return nil, err
	}
	weights := map[uint64]int64{}
	for i := range list {
		t := &list[i]
		if t.PointDeletedBytes = s.deletedBytes[t.Number]; s.lacksWeight(*t) {
			sample := tables.SampledDeletions(t.Properties)
			t.PointDeletedBytes = t.Tombstones * engineOf(s).tables.MeanDeletedBytes(ctx, sample, true)
		}
		weights[t.Number] = t.PointDeletedBytes
	}
	if ctx.Err() == nil { // otherwise they are incomplete
		s.deletedBytes = weights
	}
	return list, nil
}

func (s *Store) lacksWeight(t compactions.Table) bool {
	_, known := s.deletedBytes[t.Number]
	return !known && t.Tombstones > 0
}

// listTables opens all tables.
func (s *Store) listTables() (list []compactions.Table, err error) {
	levels, err := engineOf(s).db.SSTables(pebble.WithProperties())
	if err != nil {
		return nil, readError("list tables", err)
	}
	for level, tables := range levels {
		for _, t := range tables {
			list = append(list, compactions.Table{
				Range: compactions.Range{From: t.Smallest.UserKey, To: append(bytes.Clone(t.Largest.UserKey), 0)},
				Level: level, Bottom: level == len(levels)-1, Bytes: int64(t.Size), Rows: int64(t.Properties.NumEntries),
				Tombstones: int64(t.Properties.NumPointDeletions()), RangeDeletedBytes: int64(t.TableStats.RangeDeletionsBytesEstimate),
				Number: uint64(t.FileNum), Properties: t.Properties.UserProperties,
				HasDeadRows: t.Properties.NumDeletions+t.Properties.SnapshotPinnedKeys > 0,
			})
		}
	}
	return list, nil
}

// CompactAll compacts the whole state, which frees the disk space of all deleted data. It works in
// key ranges of about room bytes each, because the old files of a range remain until the new ones
// are complete. progress, unless it is nil, is called after each range with the bytes of the tables
// that have been compacted, and of all.
func (s *Store) CompactAll(ctx context.Context, room int64, progress func(done, total int64)) error {
	if err := s.Flush(); err != nil {
		return err
	}
	if err := s.acquire(); err != nil {
		return fmt.Errorf("compact: %w", err)
	}
	defer s.release()
	tables, err := s.listTables()
	if err != nil {
		return err
	}
	slices.SortFunc(tables, func(a, b compactions.Table) int { return bytes.Compare(a.From, b.From) })
	var done, total int64
	for _, t := range tables {
		total += t.Bytes
	}
	for len(tables) > 0 && ctx.Err() == nil {
		r, size := compactions.Range{From: tables[0].From, To: compactions.Everything.To}, int64(0)
		for ; len(tables) > 0; tables = tables[1:] {
			if t := tables[0]; size+t.Bytes > room && !bytes.Equal(t.From, r.From) {
				r.To = t.From
				break
			}
			size += tables[0].Bytes
		}
		if err := s.compactToBottom(ctx, r); err != nil {
			return fmt.Errorf("compact: %w", err)
		}
		if done += size; progress != nil && ctx.Err() == nil {
			progress(done, total)
		}
	}
	return nil
}

// compactToBottom takes the present rows of a range to the last level. A compaction of Pebble ends
// one level below the lowest that has any.
func (s *Store) compactToBottom(ctx context.Context, r compactions.Range) error {
	for pass := 0; ctx.Err() == nil; pass++ {
		levels, err := engineOf(s).db.SSTables(pebble.WithKeyRangeFilter(r.From, r.To))
		if err != nil {
			return readError("list tables", err)
		}
		bottom := len(levels) - 1
		if pass > bottom || len(slices.Concat(levels[:bottom]...)) == 0 {
			break
		}
		if err := s.compact(ctx, r.From, r.To); err != nil || len(levels[bottom]) > 0 {
			return err
		}
	}
	return nil
}
