package kv

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/striped"
	"repld/internal/kv/layout"
)

// RowReader provides read access to the rows of collections. A row's name is the part of its key
// after the collection ID. View and Txn implement it.
type RowReader interface {
	// Row returns the value of a row, or false if it does not exist. The value is valid until the
	// next call.
	Row(id ID, name []byte) (value []byte, ok bool, err error)
	// ScanRows returns an iterator over the rows with names in [from, to). It must be closed. In a
	// Txn or a pinned view, it does not see later writes. Otherwise ReadsAreConsistent tells.
	ScanRows(id ID, from, to []byte, reverse bool) *RowIterator
}

// RowIterator merges rows from several sources; newer versions hide older ones. It is initially
// positioned before the first row.
type RowIterator struct {
	sources   []mergeInput // the newest first
	sourceBuf [3]mergeInput
	first     *cachedScan // notes a scan that the read cache has not seen; may be nil
	cached    *cachedScan // the only source, whose rows need no merge; may be nil
	reverse   bool
	prefixLen int // bytes before the name
	key       []byte
	value     []byte
	err       error
	store     *Store         // holds a reference until Close; nil if Pebble is not a source
	stripe    striped.Stripe // of that reference
	unapplied int            // number of sources before those of the write buffer
	hidden    int            // rows skipped because a tree deletes them
	buffered  int            // the part of hidden that the write buffer deletes
	cost      *Cost
	meter     *stateReader // counts the effort; may be nil

	openReaders *int // see treeReaders; may be nil
}

// mergeInput is a source and its current row.
type mergeInput struct {
	rowSource
	key, value []byte
	deleted    bool
	positioned bool // the row was not returned yet
	ended      bool
}

func (it *RowIterator) add(s rowSource) {
	if it.sources == nil {
		it.sources = it.sourceBuf[:0]
	}
	it.sources = append(it.sources, mergeInput{rowSource: s})
}

// Next advances to the next row. It returns false at the end or after an error.
func (it *RowIterator) Next() bool {
	if c := it.cached; c != nil && it.err == nil && !it.meter.mustStop() && c.nextCached() {
		it.key, it.value = c.rowKey, c.rowValue
		it.meter.effort.add(scanEffort, len(c.rowKey)+len(c.rowValue))
		it.cost.add(c.rowKey, c.rowValue)
		return true
	}
	for it.err == nil {
		best := it.nextSource()
		if best < 0 {
			return false
		}
		s := &it.sources[best]
		s.positioned = false // advance on the next call, so that the row stays valid
		if r := it.meter; r != nil {
			if r.mustStop() {
				it.err = r.miss
				return false
			}
			r.effort.add(scanEffort, len(s.key)+len(s.value))
		}
		if !s.deleted {
			it.key, it.value = s.key, s.value
			it.cost.add(s.key, s.value)
			return true
		}
		it.hidden++
		it.cost.add(s.key, nil)
		if best >= it.unapplied {
			it.buffered++
		}
	}
	return false
}

// nextSource returns the source with the newest version of the next row, or -1. It discards the
// older versions that it meets.
func (it *RowIterator) nextSource() int {
	best := -1
	for i := range it.sources {
		s := &it.sources[i]
		switch {
		case s.ended:
			continue
		case s.positioned:
		case s.next():
			s.key, s.value, s.deleted = s.row()
			s.positioned = true
		default:
			s.ended = true
			if it.err = s.failure(); it.err != nil {
				return -1
			}
			continue
		}
		if best < 0 {
			best = i
		} else if order := bytes.Compare(s.key, it.sources[best].key); order == 0 {
			s.positioned = false
		} else if (order > 0) == it.reverse {
			best = i
		}
	}
	return best
}

// Name returns the row's name. It is valid until the next call to Next or Close.
func (it *RowIterator) Name() []byte { return it.key[it.prefixLen:] }

// Value returns the row's value. It is valid until the next call to Next or Close.
func (it *RowIterator) Value() []byte { return it.value }

// Close releases the iterator and returns the error that ended the iteration, if any.
func (it *RowIterator) Close() error {
	for i := range it.sources {
		if err := it.sources[i].close(); it.err == nil {
			it.err = err
		}
	}
	if it.first != nil {
		_ = it.first.close() // it has read nothing
	}
	it.sources, it.first, it.cached = nil, nil, nil
	if it.openReaders != nil {
		*it.openReaders--
		it.openReaders = nil
	}
	if it.store != nil {
		it.store.recordBufferedSkips(it.buffered)
		it.store.refs.Release(it.stripe)
		it.store = nil
	}
	return it.err
}

// scan iterates over the applied state, overlaid with the trees in over (newest first). A
// view can validate a range within one collection, or within one class other than keys.
func (r *stateReader) scan(rows rowRange, head int, over ...rowTree) *RowIterator {
	it := &RowIterator{reverse: rows.reverse, prefixLen: head, meter: r}
	if it.err = r.s.health.err(); it.err != nil {
		return it
	}
	it.addTrees(rows, over)
	it.unapplied = len(it.sources)
	if cached, repeated := r.openCachedScan(rows); repeated {
		if it.unapplied == 0 {
			it.cached = cached
		}
		it.add(cached)
		r.validate(rows.from)
	} else {
		it.first = cached
		it.addState(r, rows)
	}
	return it
}

// addState adds the write buffer and Pebble as sources.
func (it *RowIterator) addState(r *stateReader, rows rowRange) {
	if it.err = r.s.acquireOn(r.stripe); it.err != nil {
		return
	}
	it.store, it.stripe = r.s, r.stripe
	if r.snap == nil && !isMetaRow(rows.from) {
		// Capture the write buffer first, so that a concurrent drain cannot hide rows.
		it.addTrees(rows, r.s.buffer.rowSnapshots())
	}
	var base *pebbleSource
	if base, it.err = openSource(r, rows); it.err == nil {
		it.add(base)
	}
	r.validate(rows.from)
}

func (it *RowIterator) addTrees(rows rowRange, trees []rowTree) {
	for _, tree := range trees {
		if tree != nil && tree.Len() > 0 {
			it.add(newTreeSource(tree, rows))
		}
	}
}

// collectionRange returns the key range for a collection's rows with names in [from, to), and the
// length of the key prefix before the name.
func collectionRange(id ID, from, to []byte, reverse bool) (rowRange, int) {
	const maxPrefix = layout.RowHead + 9
	b := layout.AppendRowKey(make([]byte, 0, 2*maxPrefix+len(from)+len(to)), id, from)
	n := len(b)
	b = layout.AppendRowKey(b, id, to)
	return rowRange{from: b[:n:n], to: slices.Clip(b[n:]), reverse: reverse}, n - len(from)
}

func pebbleRow(r pointReader, key, buf []byte) ([]byte, bool, error) {
	b, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return buf, false, nil
	}
	if err != nil {
		return buf, false, readError("read row", err)
	}
	buf = append(buf, b...)
	return buf, true, closeRead(closer)
}

// Row implements Rows.
func (v *ReadView) Row(id ID, name []byte) (value []byte, ok bool, err error) {
	v.key = layout.AppendRowKey(v.key[:0], id, name)
	return v.getRaw(v.key)
}

// ScanRows implements Rows.
func (v *ReadView) ScanRows(id ID, from, to []byte, reverse bool) *RowIterator {
	if v.err != nil {
		return &RowIterator{err: v.err}
	}
	rows, head := collectionRange(id, from, to, reverse)
	return v.scan(rows, head)
}

// RowFilter is an iterator that package collection builds on top of others.
type RowFilter interface {
	Next() bool
	Name() []byte
	Value() []byte
	Close() error
}

// NewRowIterator returns an iterator over the rows of f.
func NewRowIterator(f RowFilter) *RowIterator {
	it := new(RowIterator)
	it.add(filterSource{f})
	return it
}

type filterSource struct{ f RowFilter }

func (s filterSource) next() bool                             { return s.f.Next() }
func (s filterSource) row() (key, value []byte, deleted bool) { return s.f.Name(), s.f.Value(), false }
func (s filterSource) failure() error                         { return nil } // close reports it
func (s filterSource) close() error                           { return s.f.Close() }
