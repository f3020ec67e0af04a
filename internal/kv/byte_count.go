package kv

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/RaduBerinde/btreemap"

	"repld/internal/kv/layout"
)

// This file maintains the byte counts that layout.ByteCount describes. They are computed at the end
// of each record from its net changes, so commands know nothing about them.

// sequencerSize is the Sequencer's copy of the size limit and the total.
type sequencerSize struct {
	SizeStatus
	err error // why the status could not be read; no record is written then

	uncounted uint64       // see UncountedGrowth
	removed   map[ID]int64 // the parts of Removed

	evictable KeyFilter // see WatchEvictable
	soonest   int64
}

// txnSize is the part of a Txn that counts bytes.
type txnSize struct {
	counted       bool // after is valid
	adds          bool // the record adds data for a client
	admitted      bool // see AdmitAtSizeLimit
	replacesLimit bool
	after         SizeStatus
	uncounted     int64 // growth of the rows that an incomplete count has not reached
	collections   map[ID]*collectionDelta
	removed       map[ID]int64 // the entries of sequencerSize.removed that the record changes
	swept         map[ID]bool  // collections that SweepGarbage has removed
}

func (s *txnSize) reset() { *s = txnSize{} }

func (s *txnSize) markSwept(id ID) {
	if s.swept == nil {
		s.swept = map[ID]bool{}
	}
	s.swept[id] = true
}

// bytesOf returns the counted size of a collection that the record changes or marks as garbage.
func (s *txnSize) bytesOf(id ID) int64 {
	if d := s.collections[id]; d != nil {
		return max(0, d.before+d.bytes)
	}
	return 0
}

// collectionDelta is what a record does to the size of one ID.
type collectionDelta struct {
	before int64 // its byte count
	bytes  int64 // the change of that count
	// The part of bytes that is in indexes and consumer groups. These may grow at the limit, so
	// that consumers can still empty a queue.
	auxiliary  int64
	wasGarbage bool
}

// CountBytes adds the new byte counts to the record, which must not change afterwards. Effects
// calls it too, but cannot return its error. Without a size limit, it reads and writes nothing.
func (t *Txn) CountBytes() error {
	switch size := &t.q.size; {
	case size.err != nil:
		return t.fail(size.err)
	case !size.Limit.IsSet() || t.size.counted || t.payload.N == 0 || t.err != nil:
		return nil
	}
	count := t.q.size.ByteCount
	if t.cleared {
		count = layout.ByteCount{}
	}
	growth, collections := t.measureChanges(count)
	var auxiliary int64
	for _, id := range slices.Sorted(maps.Keys(collections)) {
		d := collections[id]
		after := max(0, d.before+d.bytes)
		if d.bytes != 0 {
			t.storeCollectionBytes(id, after)
		}
		if !d.wasGarbage {
			growth -= d.before
		}
		_, mark, changed := t.rows.Get(layout.AppendGarbageKey(nil, id))
		if changed && mark.deleted || !changed && !d.wasGarbage {
			growth, auxiliary = growth+after, auxiliary+d.auxiliary
			t.estimateRemoved(id, d)
		} else {
			t.setRemovedBytes(id, 0)
		}
	}
	var removed int64 // the growth of Removed
	for id, n := range t.size.removed {
		removed += n - t.q.size.removed[id]
	}
	// The estimate does not pay for what the same record adds, or an error in it could be repeated.
	t.size.adds = growth+t.size.uncounted > max(0, auxiliary)
	t.size.collections = collections
	count.Bytes = max(0, count.Bytes+growth)
	err := t.storeByteCount(t.q.size.Limit, count)
	if !t.cleared {
		t.size.after.Removed = t.q.size.Removed + removed
	}
	return err
}

// measureChanges compares the rows that the record changes with their previous versions. It returns
// the growth of the meta rows and of each collection, as far as count covers them, and adds the
// rest to t.size.uncounted. A read error is left in t.err.
func (t *Txn) measureChanges(count layout.ByteCount) (meta int64, collections map[ID]*collectionDelta) {
	changes, rows := t.changes, t.rows
	t.changes, t.rows = nil, nil // so that reads see the state before the record
	defer func() { t.changes, t.rows = changes, rows }()

	for i := range changes {
		if c := &changes[i]; count.Covers(c.row) {
			meta += t.metaRowGrowth(c)
		} else {
			t.size.uncounted += t.metaRowGrowth(c)
		}
	}
	if rows == nil || rows.Len() == 0 {
		return meta, nil
	}
	collections = map[ID]*collectionDelta{}
	// Collection rows and garbage marks precede the scripts.
	rows.AscendFunc(btreemap.Min[[]byte](), btreemap.LT([]byte{byte(layout.RowScript)}), func(row []byte, v rowValue) bool {
		id, name, _ := layout.SplitRowKey(row)
		d, existed := collections[id], id < t.q.next
		if layout.RowClass(row[0]) == layout.RowCollection && !count.Covers(row) && layout.IsElement(name) {
			t.size.uncounted += t.rowGrowth(row, v, existed)
		}
		if !count.Reached(id) || t.size.swept[id] {
			return t.err == nil
		}
		if d == nil {
			d = new(collectionDelta)
			if collections[id] = d; existed {
				d.before, d.wasGarbage = t.collectionBytes(id), t.HasGarbageMark(id)
			}
		}
		if layout.RowClass(row[0]) == layout.RowCollection && count.Covers(row) {
			n := t.rowGrowth(row, v, existed)
			if d.bytes += n; !layout.IsElement(name) {
				d.auxiliary += n
			}
		}
		return t.err == nil
	})
	return meta, collections
}

func (t *Txn) metaRowGrowth(c *change) (n int64) {
	if !c.deleted {
		n = layout.RowSize(c.row, c.entry.Value)
	}
	if !c.created {
		if old, ok, _ := t.readEntry(c.row); ok {
			n -= layout.RowSize(c.row, old.Value)
		}
	}
	return n
}

func (t *Txn) rowGrowth(row []byte, v rowValue, mayExist bool) (n int64) {
	if !v.deleted {
		n = layout.RowSize(row, v.value)
	}
	if mayExist {
		if old, ok, _ := t.getRaw(row); ok {
			n -= layout.RowSize(row, old)
		}
	}
	return n
}

// HasGarbageMark reports whether the rows of id await SweepGarbage. A read error is sticky.
func (t *Txn) HasGarbageMark(id ID) bool {
	_, marked, _ := t.getRaw(layout.AppendGarbageKey(nil, id)) // errors are sticky
	return marked
}

func (t *Txn) collectionBytes(id ID) int64 {
	n, err := readCollectionBytes(t.getRaw, id)
	if err != nil {
		_ = t.fail(err)
	}
	return n
}

func readCollectionBytes(get getRowFunc, id ID) (int64, error) {
	b, ok, err := get(layout.BytesRow(id))
	if err != nil || !ok {
		return 0, err
	}
	count, err := layout.DecodeByteCount(b)
	return count.Bytes, err
}

// storeCollectionBytes names no owner, so watchers and readers of the log see no change of a key.
// An error is left in t.err.
func (t *Txn) storeCollectionBytes(id ID, n int64) {
	if n == 0 {
		_ = t.deleteRaw(layout.BytesRow(id))
	} else {
		_ = t.setRaw(layout.BytesRow(id), binary.AppendUvarint(nil, uint64(n)))
	}
}

// storeByteCount sets the status after the record, and writes the total if it has changed.
func (t *Txn) storeByteCount(l SizeLimit, count layout.ByteCount) error {
	t.size.after, t.size.counted = SizeStatus{Limit: l, ByteCount: count}, true
	if count == t.q.size.ByteCount {
		return t.err
	}
	return t.StoreSetting(layout.ByteCountSetting, count.Encode())
}

// commitSize updates the Sequencer's copy.
func (t *Txn) commitSize() {
	if t.size.counted {
		t.q.size.SizeStatus = t.size.after
		t.q.size.uncounted += uint64(max(0, t.size.uncounted))
		t.trackEvictable()
		t.commitRemovedBytes()
	}
}
