package kv

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/compactions"
	"repld/internal/kv/layout"
)

// Rows are the rows of one collection, named by what stands behind their id. A View and a Txn have them.
type Rows interface {
	// Row returns what a row holds, false if it is not there. The value is valid until the next call.
	Row(id ID, name []byte) (value []byte, ok bool, err error)
	// ScanRows walks the rows from one name to another, which is exclusive. What is written after the call is not seen; the iterator must be closed.
	ScanRows(id ID, from, to []byte, reverse bool) *RowIterator
}

// RowIterator walks rows; it starts before the first. It lays newer rows over older ones.
type RowIterator struct {
	sources []rowSource // the newest first
	on      []bool      // that stand on a row which was not returned yet
	over    []bool
	reverse bool
	head    int // bytes before the name
	key     []byte
	value   []byte
	err     error
	leave   func()
}

// Next moves to the next row; false at the end or after an error.
func (it *RowIterator) Next() bool {
	for it.err == nil {
		best := -1
		for i, s := range it.sources {
			if !it.on[i] && !it.over[i] {
				it.on[i] = s.next()
				it.over[i] = !it.on[i]
				if p, ok := s.(*pebbleSource); ok && it.over[i] && p.it.Error() != nil {
					it.err = readError("walk rows", p.it.Error())
					return false
				}
			}
			if !it.on[i] {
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
		for i, s := range it.sources { // older versions are passed over
			if it.on[i] && i != best {
				if other, _, _ := s.row(); bytes.Equal(other, key) {
					it.on[i] = false
				}
			}
		}
		it.on[best] = false // moves only on the next call, so that the row stays valid
		if !deleted {
			it.key, it.value = key, value
			return true
		}
	}
	return false
}

// before reports whether source i stands before source j in the direction of the walk.
func (it *RowIterator) before(i, j int) bool {
	a, _, _ := it.sources[i].row()
	b, _, _ := it.sources[j].row()
	if it.reverse {
		return bytes.Compare(a, b) > 0
	}
	return bytes.Compare(a, b) < 0
}

// Name is the row's name, valid until the next call of Next or Close.
func (it *RowIterator) Name() []byte { return it.key[it.head:] }

// Value is what the row holds, valid until the next call of Next or Close.
func (it *RowIterator) Value() []byte { return it.value }

// Close releases the iterator and returns the error that ended the walk, if one did.
func (it *RowIterator) Close() error {
	for _, s := range it.sources {
		it.err = errors.Join(it.err, s.close())
	}
	it.sources = nil
	if it.leave != nil {
		it.leave()
		it.leave = nil
	}
	return it.err
}

// pebbleSource walks Pebble.
type pebbleSource struct {
	it      *pebble.Iterator
	reverse bool
	calls   int // of next
	from    []byte
	litter  *litter
}

func (s *pebbleSource) next() bool {
	s.calls++
	first := s.calls == 1
	switch {
	case first && s.reverse:
		return s.it.Last()
	case first:
		return s.it.First()
	case s.reverse:
		return s.it.Prev()
	}
	return s.it.Next()
}

func (s *pebbleSource) row() (key, value []byte, deleted bool) {
	return s.it.Key(), s.it.Value(), false
}

func (s *pebbleSource) close() error {
	stats := s.it.Stats()
	s.litter.add(s.from, stats.ForwardStepCount[pebble.InternalIterCall]+stats.ReverseStepCount[pebble.InternalIterCall]-s.calls)
	if err := s.it.Close(); err != nil {
		return readError("walk rows", err)
	}
	return nil
}

// scan walks rows of the applied state, under what stands in over, the newest first. r is a snapshot, or nil for the newest state.
func (s *Store) scan(r pebble.Reader, rows rowRange, head int, over ...*rowTree) *RowIterator {
	it := &RowIterator{reverse: rows.reverse, head: head}
	if it.err = s.enter(); it.err != nil {
		return it
	}
	it.leave = s.gate.leave
	if r == nil {
		r, over = s.db, append(over, s.staged.trees()...) // first these: what drains meanwhile is in both
	}
	for _, tree := range over {
		if tree != nil && tree.Len() > 0 {
			it.sources = append(it.sources, newTreeSource(tree, rows))
		}
	}
	s.compactions.Read(compactions.RangeReadPrice)
	base, err := r.NewIter(&pebble.IterOptions{LowerBound: rows.from, UpperBound: rows.to})
	if err != nil {
		it.err = readError("walk rows", err)
		return it
	}
	it.sources = append(it.sources, &pebbleSource{it: base, reverse: rows.reverse, from: rows.from, litter: &s.litter})
	it.on, it.over = make([]bool, len(it.sources)), make([]bool, len(it.sources))
	return it
}

// rangeOf is the range of a collection's rows between two names.
func rangeOf(id ID, from, to []byte, reverse bool) (rowRange, int) {
	lower := layout.AppendRow(nil, id, from)
	return rowRange{from: lower, to: layout.AppendRow(nil, id, to), reverse: reverse}, len(lower) - len(from)
}

// row appends what a row of the newest applied state holds to buf.
func (s *Store) row(key, buf []byte) (value []byte, ok bool, err error) {
	value, present, known := s.staged.get(key, buf)
	if known {
		return value, present, nil
	}
	s.compactions.Read(1)
	return pebbleRow(s.db, key, buf)
}

func pebbleRow(r pebble.Reader, key, buf []byte) ([]byte, bool, error) {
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
	if v.err != nil {
		return nil, false, v.err
	}
	v.key = layout.AppendRow(v.key[:0], id, name)
	if v.snap != nil {
		v.row, ok, err = pebbleRow(v.snap, v.key, v.row[:0])
	} else {
		v.row, ok, err = v.s.row(v.key, v.row[:0])
	}
	return slices.Clip(v.row), ok, err
}

// ScanRows implements Rows.
func (v *ReadView) ScanRows(id ID, from, to []byte, reverse bool) *RowIterator {
	if v.err != nil {
		return &RowIterator{err: v.err}
	}
	rows, head := rangeOf(id, from, to, reverse)
	if v.snap != nil {
		return v.s.scan(v.snap, rows, head)
	}
	return v.s.scan(nil, rows, head)
}
