package collection

import (
	"bytes"
	"encoding/binary"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// iterRows iterates over all rows within the bounds, which avoids the tombstones of popped
// elements.
func (l *List) iterRows(reverse bool) *kv.RowIterator {
	return l.scanKeys(nil, nil, reverse)
}

func (l *List) scanKeys(from, to []byte, reverse bool) *kv.RowIterator {
	var first, end [8]byte
	binary.BigEndian.PutUint64(first[:], l.first)
	binary.BigEndian.PutUint64(end[:], l.last+1)
	return l.scanWithin(layout.NameElement, from, to, first[:], end[:], reverse)
}

// keyAt returns the position of the element with index i, as in its row name.
func (l *List) keyAt(i int) ([]byte, error) {
	if l.hasDensePositions() {
		return binary.BigEndian.AppendUint64(nil, l.first+uint64(i)), nil
	}
	return l.index.keyAt(i)
}

// Each calls fn for the elements starting at index from, backwards if reverse is set, until it
// returns false. at can be passed to Insert, Replace and Remove. The arguments are valid only
// during the call.
func (l *List) Each(from int, reverse bool, fn func(at ListPos, element []byte) bool) error {
	if from < 0 || from >= l.n {
		return nil
	}
	count := walkCount{left: l.n - from}
	if reverse {
		count.left = from + 1
	}
	err := l.each(from, reverse, func(at ListPos, element []byte) bool { return count.step(fn(at, element)) })
	return l.checkWalkCount(count, err)
}

func (l *List) each(from int, reverse bool, fn func(at ListPos, element []byte) bool) error {
	if l.id == 0 {
		return l.eachPacked(from, reverse, fn)
	}
	var low, high []byte
	skip := from
	step := 1
	if reverse {
		step = -1
		skip = l.n - 1 - from
	}
	if l.hasDensePositions() || skip > maxSkippedRows {
		key, err := l.keyAt(from)
		if err != nil {
			return err
		}
		if skip = 0; reverse {
			high = append(key, 0)
		} else {
			low = key
		}
	}
	it := l.scanKeys(low, high, reverse)
	for index := from; it.Next(); {
		if skip--; skip >= 0 {
			continue
		}
		if !fn(ListPos{name: it.Name(), index: index}, it.Value()) {
			break
		}
		index += step
	}
	return it.Close()
}

// ListPos is the position of a list element. It is valid until the list changes.
type ListPos struct {
	index    int
	name     []byte // row name in an unpacked list
	from, to int    // byte range in a packed list
}

// Clone returns a copy that stays valid after the iteration.
func (p ListPos) Clone() ListPos {
	p.name = bytes.Clone(p.name)
	return p
}

func (l *List) eachPacked(from int, reverse bool, fn func(ListPos, []byte) bool) error {
	starts := make([]int, 0, maxPackedElements) // on the stack
	i := 0
	for b := l.rest; len(b) > 0; i++ {
		e, next := cutString(b)
		p := ListPos{index: i, from: len(l.rest) - len(b), to: len(l.rest) - len(next)}
		b = next
		if reverse {
			if i > from {
				break
			}
			starts = append(starts, p.from)
			continue
		}
		if i >= from && !fn(p, e) {
			return nil
		}
	}
	for i, start := range slices.Backward(starts) {
		e, next := cutString(l.rest[start:])
		if !fn(ListPos{index: i, from: start, to: len(l.rest) - len(next)}, e) {
			return nil
		}
	}
	return nil
}

// Index returns the element at index i, appended to buf. i must be in range.
func (l *List) Index(i int, buf []byte) ([]byte, error) {
	if l.id != 0 && l.hasDensePositions() {
		e, ok, err := l.rows.Row(l.id, l.rowName(l.first+uint64(i)))
		if err == nil && !ok {
			err = l.countMismatchError()
		}
		return append(buf, e...), err
	}
	found := false
	err := l.Each(i, i > l.n/2, func(_ ListPos, e []byte) bool { buf, found = append(buf, e...), true; return false })
	if err == nil && !found {
		err = l.countMismatchError()
	}
	return buf, err
}
