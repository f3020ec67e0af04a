package kv

import (
	"bytes"
	"errors"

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
	// ScanRows returns an iterator over the rows with names in [from, to). It does not see later
	// writes, and must be closed.
	ScanRows(id ID, from, to []byte, reverse bool) *RowIterator
}

// RowIterator merges rows from several sources; newer versions hide older ones. It is initially
// positioned before the first row.
type RowIterator struct {
	sources    []rowSource // the newest first
	positioned []bool      // per source: it is on a row that was not returned yet
	exhausted  []bool
	reverse    bool
	prefixLen  int // bytes before the name
	key        []byte
	value      []byte
	err        error
	store      *Store         // holds a reference until Close; nil if Pebble is not a source
	stripe     striped.Stripe // of that reference
	unapplied  int            // number of sources before those of the write buffer
	buffered   int            // rows skipped because of deletions in the write buffer
	cost       *Cost
}

// Next advances to the next row. It returns false at the end or after an error.
func (it *RowIterator) Next() bool {
	for it.err == nil {
		best := -1
		for i, s := range it.sources {
			if !it.positioned[i] && !it.exhausted[i] {
				it.positioned[i] = s.next()
				it.exhausted[i] = !it.positioned[i]
				if p, ok := s.(*pebbleSource); ok && p.err != nil {
					it.err = p.err
					return false
				}
			}
			if !it.positioned[i] {
				continue
			}
			if best < 0 || it.before(i, best) {
				best = i
			}
		}
		if best < 0 {
			return false
		}
		key, value, deleted := it.sources[best].row()
		for i, s := range it.sources { // skip older versions
			if it.positioned[i] && i != best {
				if other, _, _ := s.row(); bytes.Equal(other, key) {
					it.positioned[i] = false
				}
			}
		}
		it.positioned[best] = false // advance on the next call, so that the row stays valid
		if !deleted {
			it.key, it.value = key, value
			it.cost.add(key, value)
			return true
		}
		if best >= it.unapplied {
			it.buffered++
		}
	}
	return false
}

// before reports whether source i precedes source j in iteration order.
func (it *RowIterator) before(i, j int) bool {
	a, _, _ := it.sources[i].row()
	b, _, _ := it.sources[j].row()
	if it.reverse {
		return bytes.Compare(a, b) > 0
	}
	return bytes.Compare(a, b) < 0
}

// Name returns the row's name. It is valid until the next call to Next or Close.
func (it *RowIterator) Name() []byte { return it.key[it.prefixLen:] }

// Value returns the row's value. It is valid until the next call to Next or Close.
func (it *RowIterator) Value() []byte { return it.value }

// Close releases the iterator and returns the error that ended the iteration, if any.
func (it *RowIterator) Close() error {
	for _, s := range it.sources {
		if err := s.close(); it.err == nil {
			it.err = err
		}
	}
	it.sources = nil
	if it.store != nil {
		it.store.recordBufferedSkips(it.buffered)
		it.store.refs.Release(it.stripe)
		it.store = nil
	}
	return it.err
}

// scan iterates over the applied state, overlaid with the trees in over (newest first).
func (r *stateReader) scan(rows rowRange, head int, over ...*rowTree) *RowIterator {
	s, it := r.s, &RowIterator{reverse: rows.reverse, prefixLen: head}
	if it.err = s.acquireOn(r.stripe); it.err != nil {
		return it
	}
	it.store, it.stripe = s, r.stripe
	it.addTrees(rows, over)
	if it.unapplied = len(it.sources); r.snap == nil {
		// Capture the write buffer first, so that a concurrent drain cannot hide rows.
		it.addTrees(rows, s.buffer.rowSnapshots())
	}
	base, err := r.openSource(rows)
	if err != nil {
		it.err = err
		return it
	}
	it.sources = append(it.sources, base)
	it.positioned, it.exhausted = make([]bool, len(it.sources)), make([]bool, len(it.sources))
	return it
}

func (it *RowIterator) addTrees(rows rowRange, trees []*rowTree) {
	for _, tree := range trees {
		if tree != nil && tree.Len() > 0 {
			it.sources = append(it.sources, newTreeSource(tree, rows))
		}
	}
}

// collectionRange returns the key range for a collection's rows with names in [from, to), and the
// length of the key prefix before the name.
func collectionRange(id ID, from, to []byte, reverse bool) (rowRange, int) {
	lower := layout.AppendRowKey(nil, id, from)
	return rowRange{from: lower, to: layout.AppendRowKey(nil, id, to), reverse: reverse}, len(lower) - len(from)
}

// appendRow appends the value of a row to buf.
func (r *stateReader) appendRow(key, buf []byte) (value []byte, ok bool, err error) {
	if r.snap == nil {
		if value, present, known := r.s.buffer.get(key, buf); known {
			return value, present, nil
		}
	}
	return pebbleRow(r, key, buf)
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

// scan is [stateReader.scan] for a range within one collection or one class other than keys.
func (v *ReadView) scan(rows rowRange, head int) *RowIterator {
	it := v.stateReader.scan(rows, head)
	v.validate(rows.from)
	return it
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
	return &RowIterator{sources: []rowSource{filterSource{f}}, positioned: []bool{false}, exhausted: []bool{false}}
}

type filterSource struct{ f RowFilter }

func (s filterSource) next() bool                             { return s.f.Next() }
func (s filterSource) row() (key, value []byte, deleted bool) { return s.f.Name(), s.f.Value(), false }
func (s filterSource) close() error                           { return s.f.Close() }
