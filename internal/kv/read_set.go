package kv

import (
	"bytes"
	"errors"

	"github.com/RaduBerinde/btreemap"

	"repld/internal/kv/layout"
)

// The limits of a ReadSet, which is checked under the sequencer lock.
const (
	maxReadSetKeys  = 1024
	maxReadSetBytes = 1 << 20
)

var errNotRecordable = errors.New("these reads cannot be checked later")

// ReadSet is a [View] of one database that records what is read through it. A write can thus
// compute from committed state, without the sequencer lock, and use the result if [Txn.WouldRead]
// confirms it. A read that could not be checked fails.
type ReadSet struct {
	View
	s           *Store
	version     uint64 // of the changeTable, before the first read
	keys        []keyRead
	bytes       int // of keys
	collections map[ID]bool
}

type keyRead struct {
	key     []byte
	entry   Entry
	present bool
}

// NewReadSet returns a set for the record's store, which outlives the record.
func (t *Txn) NewReadSet() *ReadSet { return &ReadSet{s: t.q.s, collections: map[ID]bool{}} }

// Begin directs the reads to v, which must not be pinned. It is called once.
func (r *ReadSet) Begin(v View) {
	r.View = v
	r.version = r.s.changes.version()
}

// Lookup implements View.
func (r *ReadSet) Lookup(key []byte) (Entry, bool, error) {
	e, present, err := r.View.Lookup(key)
	if err != nil {
		return Entry{}, false, err
	}
	r.bytes += len(key) + len(e.Value)
	// Fields expire without a write.
	if e.FieldExpireAt != 0 || len(r.keys) == maxReadSetKeys || r.bytes > maxReadSetBytes {
		return Entry{}, false, errNotRecordable
	}
	e.Value = bytes.Clone(e.Value)
	r.keys = append(r.keys, keyRead{bytes.Clone(key), e, present})
	return e, present, nil
}

// Get implements View.
func (r *ReadSet) Get(key []byte) (Entry, bool, error) {
	e, present, err := r.Lookup(key)
	if present && e.Type == TypeLargeString {
		return Entry{}, false, errNotRecordable
	}
	return e, present, err
}

// Exists implements View.
func (r *ReadSet) Exists(key []byte) (bool, error) {
	_, present, err := r.Lookup(key)
	return present, err
}

// Iter implements View.
func (*ReadSet) Iter(RangeOptions) (Iterator, error) { return nil, errNotRecordable }

// Len implements View.
func (*ReadSet) Len() (int64, error) { return 0, errNotRecordable }

// Row implements View.
func (r *ReadSet) Row(id ID, name []byte) (value []byte, ok bool, err error) {
	r.collections[id] = true
	return r.View.Row(id, name)
}

// ScanRows implements View.
func (r *ReadSet) ScanRows(id ID, from, to []byte, reverse bool) *RowIterator {
	r.collections[id] = true
	return r.View.ScanRows(id, from, to, reverse)
}

// WouldRead reports whether the record, in its selected database, would get the same result for
// each read of r. It may return false needlessly.
//
// Keys are read again, which covers expiry, renames and flushes. A change of a collection's rows is
// in the record, in the overlay or, if it has left that, in the changeTable.
func (t *Txn) WouldRead(r *ReadSet) (bool, error) {
	q := t.q
	if r.s != q.s {
		return false, nil
	}
	for id := range r.collections {
		from, to := layout.AppendRowKey(nil, id, nil), layout.AppendRowKey(nil, id+1, nil)
		if hasRowIn(t.rows, from, to) || hasRowIn(q.overlay.rows, from, to) || q.s.changes.changed(from, r.version) {
			return false, nil
		}
	}
	for _, k := range r.keys {
		e, present, err := t.Lookup(k.key)
		same := e.Type == k.entry.Type && e.ExpireAt == k.entry.ExpireAt && bytes.Equal(e.Value, k.entry.Value)
		if err != nil || present != k.present || !same {
			return false, err
		}
	}
	return true, nil
}

// hasRowIn reports whether tree, which may be nil, changes a row in [from, to).
func hasRowIn(tree rowTree, from, to []byte) bool {
	if tree != nil {
		for range btreeOf(tree).Ascend(btreemap.GE(from), btreemap.LT(to)) {
			return true
		}
	}
	return false
}
