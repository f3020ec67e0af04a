package kv

import (
	"errors"

	"repld/internal/kv/layout"
)

// The counted rows lie in two ranges: keyspace 0 with the collections, and the other keyspaces.
const (
	firstCountedRow = string(rune(layout.RowKey))
	firstOtherRow   = string(rune(layout.RowOtherKey))
)

// scanBytesPerRow times its limit is the most data that one call of CountNextRows reads.
const scanBytesPerRow = 512

// uncountedRange returns the rest of the range that holds cursor, and the cursor that follows it.
func uncountedRange(cursor string) (rows rowRange, next string) {
	if cursor < firstOtherRow {
		return rowRange{from: []byte(cursor), to: []byte{byte(layout.RowCollection) + 1}}, firstOtherRow
	}
	return rowRange{from: []byte(cursor), to: []byte{byte(layout.RowOtherKey) + 1}}, ""
}

// PrefetchUncounted loads the rows for the next call of CountNextRows into the cache, so that it
// does not read the disk under the sequencer lock (R22).
func (s *Store) PrefetchUncounted(count layout.ByteCount, limit int) error {
	rows, _ := uncountedRange(count.Cursor)
	it := s.blockingReader().scan(rows, 0)
	for left := limit * scanBytesPerRow; limit > 0 && left > 0 && it.Next(); limit-- {
		left -= len(it.Value())
	}
	return errors.Join(it.Close(), s.drainBuffer())
}

// CountNextRows adds up to limit rows to an incomplete byte count. The cursor moves in the same
// record, so any active can continue. The record must make no other change.
func (t *Txn) CountNextRows(limit int) error {
	count := t.q.size.ByteCount
	if t.err != nil || count.Complete() || t.q.overlay.cleared != 0 {
		return t.err
	}
	if err := t.q.s.drainBuffer(); err != nil {
		return t.fail(err)
	}
	t.AllowWhileFrozen()
	rows, next := uncountedRange(count.Cursor)
	it := t.q.reader.scan(rows, 0, t.q.metaRowsInFlight(), t.q.overlay.rows)
	scan := byteScan{t: t, count: count}
	for left := limit * scanBytesPerRow; limit > 0 && left > 0; limit-- {
		if !it.Next() {
			scan.count.Cursor = next
			break
		}
		if !scan.add(it.Name(), it.Value()) {
			break
		}
		left -= len(it.Value())
		t.work.countedBytes += layout.RowSize(it.Name(), it.Value())
	}
	if err := it.Close(); err != nil {
		return t.fail(err)
	}
	scan.endCollection()
	return t.size.storeTotal(t.q.size.Limit, scan.count)
}

// CountedBytes returns the size of the rows that CountNextRows has read in this record.
func (t *Txn) CountedBytes() int64 { return t.work.countedBytes }

// metaRowsInFlight returns the meta rows that records in flight have changed.
func (q *Evaluator) metaRowsInFlight() rowTree {
	rows := newRowTree()
	for p := range q.overlay.keys.all {
		value := layout.AppendMeta(nil, p.entry.Type, p.entry.Value, p.entry.ExpireAt)
		rows.ReplaceOrInsert(p.row, rowValue{value: value, deleted: p.deleted})
	}
	return rows
}

// byteScan is one step of the scan. Errors are left in t.err.
type byteScan struct {
	t     *Txn
	count layout.ByteCount

	id      ID // the current collection, or 0
	bytes   int64
	garbage bool
}

// add counts a row and moves the cursor past it. It returns false if the step must end before it.
func (s *byteScan) add(row, value []byte) bool {
	if layout.RowClass(row[0]) != layout.RowCollection {
		e, err := layout.DecodeMeta(value)
		if err != nil {
			_ = s.t.fail(err)
			return false
		}
		s.count.Bytes += layout.RowSize(row, e.Value)
	} else if id, name, ok := layout.SplitRowKey(row); ok && len(name) > 0 {
		if id != s.id && !s.beginCollection(id) {
			return false
		}
		if name[0] != layout.NameBytes {
			if s.bytes += layout.RowSize(row, value); !s.garbage {
				s.count.Bytes += layout.RowSize(row, value)
			}
		}
	}
	s.count.Cursor = string(row) + "\x00"
	return true
}

func (s *byteScan) beginCollection(id ID) bool {
	s.endCollection()
	if _, mark, _ := s.t.q.overlay.rows.Get(layout.AppendGarbageKey(nil, id)); mark.deleted {
		return false // a sweep may be in flight, whose deletions are not in the overlay
	}
	s.id, s.bytes, s.garbage = id, 0, s.t.HasGarbageMark(id)
	if s.count.Reached(id) {
		s.bytes = s.t.size.collectionBytes(id)
	}
	return true
}

func (s *byteScan) endCollection() {
	if s.id != 0 {
		s.t.size.storeCollectionBytes(s.id, s.bytes)
		s.id = 0
	}
}
