package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	"repld/internal/kv/layout"
)

// KeyFilter selects keys. It must not retain key.
type KeyFilter func(database int, key []byte) bool

func (f KeyFilter) selectsRow(mapping *layout.DBMapping, row []byte) bool {
	keyspace, key := layout.SplitKeyRow(row)
	db := mapping.Database(keyspace)
	return db != NoDatabase && f(db, key)
}

// ExpiryCursor is a position in the expiry indexes: an index key without its class. Cursors compare
// in the order of their times. The zero value is the start.
type ExpiryCursor string

// ExpiryCursorAt returns the position before all keys that expire at a time in Unix milliseconds.
func ExpiryCursorAt(expireAt int64) ExpiryCursor {
	return ExpiryCursor(binary.BigEndian.AppendUint64(nil, uint64(expireAt)))
}

// endOfExpiry follows every index key, because times are not negative.
const endOfExpiry ExpiryCursor = "\xff"

// AtEnd reports whether no key can follow the cursor.
func (c ExpiryCursor) AtEnd() bool { return c == endOfExpiry }

// EvictionCandidate is a key that could be evicted according to the applied state.
type EvictionCandidate struct {
	Row      []byte // its meta row
	ExpireAt int64
	Bytes    int64 // what its deletion frees
	Cursor   ExpiryCursor
}

// EvictionScan describes one search for candidates. It ends at the first limit that it reaches.
type EvictionScan struct {
	From      ExpiryCursor
	Evictable KeyFilter
	Count     layout.ByteCount
	Bytes     int64 // total size of the candidates
	Keys      int   // number of candidates
	Rows      int   // number of keys examined, including protected ones; at least 2
	// Take, if set, chooses among the meta rows of evictable keys. It must not retain row.
	Take func(row []byte) bool
}

func (o *EvictionScan) accepts(mapping *layout.DBMapping, row []byte) bool {
	return o.Evictable.selectsRow(mapping, row) && (o.Take == nil || o.Take(row))
}

// EvictionCandidates returns the keys that expire soonest, and the cursor for the next scan. It
// needs no lock, and loads the rows that Evict reads into the cache (R22).
func (s *Store) EvictionCandidates(o EvictionScan) (found []EvictionCandidate, next ExpiryCursor, err error) {
	if err := s.drainBuffer(); err != nil {
		return nil, o.From, err
	}
	mapping, err := s.currentMapping()
	if err != nil {
		return nil, o.From, err
	}
	var indexes [2]*RowIterator
	var valid [2]bool
	classes := [2]layout.RowClass{layout.RowExpiry, layout.RowOtherExpiry}
	for i, class := range classes {
		rows := rowRange{from: append([]byte{byte(class)}, o.From...), to: []byte{byte(class) + 1}}
		indexes[i] = s.blockingReader().scan(rows, 1)
		valid[i] = indexes[i].Next()
	}
	defer func() { err = errors.Join(err, indexes[0].Close(), indexes[1].Close()) }()
	for ; valid[0] || valid[1]; o.Rows-- {
		i := 0
		if !valid[0] || valid[1] && bytes.Compare(indexes[1].Name(), indexes[0].Name()) < 0 {
			i = 1
		}
		it := indexes[i]
		if o.Rows == 0 || o.Bytes <= 0 || len(found) == o.Keys {
			return found, ExpiryCursor(it.Name()), nil
		}
		at, name := layout.SplitExpiryRow(it.key)
		if row := layout.MetaRowForExpiry(classes[i], name); o.accepts(mapping, row) {
			size, err := s.keyBytes(row, o)
			if err != nil {
				return nil, o.From, err
			}
			found = append(found, EvictionCandidate{row, at, size, ExpiryCursor(it.Name())})
			o.Bytes -= size
		}
		valid[i] = it.Next()
	}
	return found, endOfExpiry, nil
}

// keyBytes returns the counted size of an applied key, without consumer groups. A collection that
// has not been counted yet may be as large as all that the scan looks for.
func (s *Store) keyBytes(row []byte, o EvictionScan) (int64, error) {
	value, ok, err := s.appliedRow(row)
	if err != nil || !ok {
		return 0, err
	}
	e, err := layout.DecodeMeta(value)
	var rows int64
	if err == nil && e.Rows != 0 {
		if !o.Count.Reached(e.Rows + 1) {
			return o.Bytes, nil
		}
		rows, err = readCollectionBytes(s.appliedRow, e.Rows)
	}
	return layout.RowSize(row, e.Value) + rows, err
}

// Evict deletes a candidate and returns true, unless its expiry time has changed or it now belongs
// to a database in which it is not evictable.
func (t *Txn) Evict(c EvictionCandidate, evictable KeyFilter) (bool, error) {
	e, present, err := t.peekEntry(c.Row)
	if err != nil || !present || e.ExpireAt != c.ExpireAt || !evictable.selectsRow(&t.mapping, c.Row) {
		return false, err
	}
	return true, t.deleteKeyAndRows(c.Row, e)
}

// WatchEvictable returns a position at or before every key that has become evictable since the
// previous call. A scan must go back to it once the records in flight are applied. It is the start
// for a new Evaluator, and after a change of the limit or of the database mapping.
func (q *Evaluator) WatchEvictable(evictable KeyFilter) ExpiryCursor {
	soonest := q.size.soonest
	q.size.evictable, q.size.soonest = evictable, math.MaxInt64
	if soonest == math.MaxInt64 {
		return endOfExpiry
	}
	return ExpiryCursorAt(soonest)
}

// trackEvictable collects the result of the next WatchEvictable.
func (b *byteCounter) trackEvictable() {
	t := b.t
	size := &t.q.size
	if b.replacesLimit || len(t.dbChanges) > 0 {
		size.soonest = 0
	}
	for i := range t.changes {
		c := &t.changes[i]
		if at := c.entry.ExpireAt; at != 0 && at <= size.soonest && size.evictable.selectsRow(&t.mapping, c.row) {
			size.soonest = at - 1 // at itself may be math.MaxInt64
		}
	}
}
