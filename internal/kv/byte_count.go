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

// evaluatorSize is the Evaluator's copy of the size limit and the total.
type evaluatorSize struct {
	SizeStatus
	err error // why the status could not be read; no record is written then

	uncounted uint64       // see UncountedGrowth
	removed   map[ID]int64 // the parts of Removed

	evictable KeyFilter // see WatchEvictable
	soonest   int64

	nothingToEvict bool // see SetNothingToEvict
}

// byteCounter computes what one record does to the size of the data, and adds the new counts to
// the record. It runs once, after the record's last change, and compares each changed row with its
// previous version.
type byteCounter struct {
	t *Txn

	counted       bool // after is valid
	adds          bool // the record adds data for a client
	admitted      bool // see AdmitAtSizeLimit
	replacesLimit bool
	after         SizeStatus
	uncounted     int64 // growth of the rows that an incomplete count has not reached
	collections   map[ID]*collectionDelta
	removed       map[ID]int64 // the entries of evaluatorSize.removed that the record changes
	swept         map[ID]bool  // collections that SweepGarbage has removed
}

func (b *byteCounter) reset() { *b = byteCounter{t: b.t} }

func (b *byteCounter) markSwept(id ID) {
	if b.swept == nil {
		b.swept = map[ID]bool{}
	}
	b.swept[id] = true
}

// bytesOf returns the counted size of a collection that the record changes or marks as garbage.
func (b *byteCounter) bytesOf(id ID) int64 {
	if d := b.collections[id]; d != nil {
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
func (t *Txn) CountBytes() error { return t.size.count() }

func (b *byteCounter) count() error {
	t := b.t
	switch size := &t.q.size; {
	case size.err != nil:
		return t.fail(size.err)
	case !size.Limit.IsSet() || b.counted || t.payload.N == 0 || t.err != nil:
		return nil
	}
	count := t.q.size.ByteCount
	if t.cleared {
		count = layout.ByteCount{}
	}
	growth, collections := b.measureChanges(count)
	var auxiliary int64
	for _, id := range slices.Sorted(maps.Keys(collections)) {
		d := collections[id]
		after := max(0, d.before+d.bytes)
		if d.bytes != 0 {
			b.storeCollectionBytes(id, after)
		}
		if !d.wasGarbage {
			growth -= d.before
		}
		_, mark, changed := t.rows.Get(layout.AppendGarbageKey(nil, id))
		if changed && mark.deleted || !changed && !d.wasGarbage {
			growth, auxiliary = growth+after, auxiliary+d.auxiliary
			b.estimateRemoved(id, d)
		} else {
			b.setRemoved(id, 0)
		}
	}
	var removed int64 // the growth of Removed
	for id, n := range b.removed {
		removed += n - t.q.size.removed[id]
	}
	// The estimate does not pay for what the same record adds, or an error in it could be repeated.
	b.adds = growth+b.uncounted > max(0, auxiliary)
	b.collections = collections
	count.Bytes = max(0, count.Bytes+growth)
	err := b.storeTotal(t.q.size.Limit, count)
	if !t.cleared {
		b.after.Removed = t.q.size.Removed + removed
	}
	return err
}

// measureChanges compares the rows that the record changes with their previous versions. It returns
// the growth of the meta rows and of each collection, as far as count covers them, and adds the
// rest to uncounted. A read error is left in the Txn.
func (b *byteCounter) measureChanges(count layout.ByteCount) (meta int64, collections map[ID]*collectionDelta) {
	t := b.t
	changes, rows := t.changes, t.rows
	t.changes, t.rows = nil, nil // so that reads see the state before the record
	defer func() { t.changes, t.rows = changes, rows }()

	for i := range changes {
		if c := &changes[i]; count.Covers(c.row) {
			meta += t.size.metaRowGrowth(c)
		} else {
			b.uncounted += t.size.metaRowGrowth(c)
		}
	}
	if rows == nil || rows.Len() == 0 {
		return meta, nil
	}
	collections = map[ID]*collectionDelta{}
	// Collection rows and garbage marks precede the scripts.
	btreeOf(rows).AscendFunc(btreemap.Min[[]byte](), btreemap.LT([]byte{byte(layout.RowScript)}), func(row []byte, v rowValue) bool {
		id, name, _ := layout.SplitRowKey(row)
		d, existed := collections[id], id < t.q.next
		if layout.RowClass(row[0]) == layout.RowCollection && !count.Covers(row) && layout.IsElement(name) {
			b.uncounted += t.size.rowGrowth(row, v, existed)
		}
		if !count.Reached(id) || b.swept[id] {
			return t.err == nil
		}
		if d == nil {
			d = new(collectionDelta)
			if collections[id] = d; existed {
				d.before, d.wasGarbage = t.size.collectionBytes(id), t.HasGarbageMark(id)
			}
		}
		if layout.RowClass(row[0]) == layout.RowCollection && count.Covers(row) {
			n := t.size.rowGrowth(row, v, existed)
			if d.bytes += n; !layout.IsElement(name) {
				d.auxiliary += n
			}
		}
		return t.err == nil
	})
	return meta, collections
}

func (b *byteCounter) metaRowGrowth(c *change) (n int64) {
	if !c.deleted {
		n = layout.RowSize(c.row, c.entry.Value)
	}
	if !c.created {
		if old, ok, _ := b.t.readEntry(c.row); ok {
			n -= layout.RowSize(c.row, old.Value)
		}
	}
	return n
}

func (b *byteCounter) rowGrowth(row []byte, v rowValue, mayExist bool) (n int64) {
	if !v.deleted {
		n = layout.RowSize(row, v.value)
	}
	if mayExist {
		if old, ok, _ := b.t.getRaw(row); ok {
			n -= layout.RowSize(row, old)
		}
	}
	return n
}

func (b *byteCounter) collectionBytes(id ID) int64 {
	n, err := readCollectionBytes(b.t.getRaw, id)
	if err != nil {
		_ = b.t.fail(err)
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
func (b *byteCounter) storeCollectionBytes(id ID, n int64) {
	if n == 0 {
		_ = b.t.deleteRaw(layout.BytesRow(id))
	} else {
		_ = b.t.setRaw(layout.BytesRow(id), binary.AppendUvarint(nil, uint64(n)))
	}
}

// storeTotal sets the status after the record, and writes the total if it has changed.
func (b *byteCounter) storeTotal(l SizeLimit, count layout.ByteCount) error {
	t := b.t
	b.after, b.counted = SizeStatus{Limit: l, ByteCount: count}, true
	if count == t.q.size.ByteCount {
		return t.err
	}
	return t.StoreSetting(layout.ByteCountSetting, count.Encode())
}

// commit updates the Evaluator's copy.
func (b *byteCounter) commit() {
	t := b.t
	if b.counted {
		t.q.size.SizeStatus = b.after
		t.q.size.uncounted += uint64(max(0, b.uncounted))
		t.size.trackEvictable()
		t.touchChanged()
		t.size.commitRemoved()
	}
}

// estimateRemoved updates the bytes in the removed ranges of a collection that the record changes.
// It takes all elements to be of the same size, because it cannot afford to read them.
func (b *byteCounter) estimateRemoved(id ID, d *collectionDelta) {
	t := b.t
	if _, unmarked := b.removed[id]; unmarked {
		return
	}
	n, total := t.q.size.removed[id], max(0, d.before+d.bytes)
	if t.sweeps {
		n += d.bytes
	}
	for _, r := range t.removals {
		if r.id == id {
			n += int64(float64(total-n) * float64(r.elements) / float64(r.elements+r.kept))
		}
	}
	t.size.setRemoved(id, min(max(0, n), total))
}

func (b *byteCounter) setRemoved(id ID, n int64) {
	if n == b.t.q.size.removed[id] {
		return
	}
	if b.removed == nil {
		b.removed = map[ID]int64{}
	}
	b.removed[id] = n
}

func (b *byteCounter) commitRemoved() {
	size := &b.t.q.size
	if size.Removed == 0 { // also after a flush, and when the count starts again
		size.removed = nil
		return
	}
	if size.removed == nil {
		size.removed = map[ID]int64{}
	}
	for id, n := range b.removed {
		if size.removed[id] = n; n == 0 {
			delete(size.removed, id)
		}
	}
}
