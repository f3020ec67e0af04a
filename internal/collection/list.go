package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// List is a sequence of elements with constant-time access to both ends.
type List struct {
	head
	first, last uint64 // inclusive bounds on the positions of the elements
	fractional  uint64 // number of elements at fractional positions
	index       countIndex
}

// listMiddle is the position of a new list's first element, chosen so that pushes at either end
// never overflow.
const listMiddle = 1 << 63

// Open initializes l from the entry of key. If ok is false, the list is empty.
func (l *List) Open(rows kv.RowReader, key []byte, e kv.Entry, ok bool) error {
	if err := l.open(rows, kv.TypeList, key, e, ok); err != nil {
		return err
	}
	if l.id != 0 {
		if len(l.rest) < 17 {
			return errBadMeta
		}
		l.first, l.last = binary.BigEndian.Uint64(l.rest), binary.BigEndian.Uint64(l.rest[8:])
		l.fractional, _ = binary.Uvarint(l.rest[16:])
	}
	l.index.open(&l.head, l)
	return nil
}

func (l *List) needsIndex() bool {
	return l.id != 0 && l.n > layout.MaxUncounted && !l.hasDensePositions()
}

// hasDensePositions reports whether the positions are consecutive integers, so that an index maps
// directly to a position.
func (l *List) hasDensePositions() bool { return l.fractional == 0 && l.last-l.first+1 == uint64(l.n) }

func (l *List) rowName(pos uint64) []byte {
	l.name = binary.BigEndian.AppendUint64(append(l.name[:0], layout.NameElement), pos)
	return l.name
}

// Push adds an element at the left or the right end.
func (l *List) Push(element []byte, left bool) error {
	if l.id == 0 {
		if size := encodedLen(element); l.fitsPacked(size) {
			if left {
				l.body = appendString(l.body[:0], element)
				l.splicePacked(0, 0, l.body)
			} else {
				l.makeWritable()
				l.rest = appendString(l.rest, element)
			}
			l.n++
			return nil
		}
		if err := l.unpack(); err != nil {
			return err
		}
	}
	pos := uint64(listMiddle)
	switch {
	case l.n == 0:
		l.first, l.last = pos, pos
	case left:
		l.first--
		pos = l.first
	default:
		l.last++
		pos = l.last
	}
	return l.insertRow(l.rowName(pos), element)
}

// insertRow writes and counts a new element. The bounds must include it.
func (l *List) insertRow(name, element []byte) error {
	if err := l.index.update(name, +1); err != nil {
		return err
	}
	l.n++
	l.changed = true
	if len(name) > wholeNameLen {
		l.fractional++
	}
	return l.setRow(name, element)
}

func (l *List) unpack() error {
	b := l.rest
	if err := l.switchToUnpacked(); err != nil {
		return err
	}
	l.first, l.fractional = listMiddle, 0
	for pos := l.first; len(b) > 0; pos++ {
		var e []byte
		e, b = cutString(b)
		if err := l.setRow(l.rowName(pos), e); err != nil {
			return err
		}
		l.last = pos
	}
	return nil
}

// Pop removes the element at one end and returns it, appended to buf. The list must not be empty.
func (l *List) Pop(left bool, buf []byte) ([]byte, error) {
	if l.id == 0 {
		if len(l.rest) == 0 {
			return nil, l.countMismatchError()
		}
		from, to, e := l.packedEndElement(left)
		buf = append(buf, e...)
		l.splicePacked(from, to, nil)
		l.n--
		return buf, nil
	}
	if l.hasDensePositions() {
		name := l.endRowName(left)
		e, ok, err := l.rows.Row(l.id, name)
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, l.countMismatchError()
		}
		buf = append(buf, e...)
		return buf, l.removeEnd(name, left)
	}
	it := l.iterRows(!left)
	var name []byte
	if it.Next() {
		buf, name = append(buf, it.Value()...), bytes.Clone(it.Name())
	}
	if err := it.Close(); err != nil {
		return nil, err
	}
	if name == nil {
		return nil, l.countMismatchError()
	}
	return buf, l.removeEnd(name, left)
}

// removeEnd removes the row at one end, and tightens the bounds.
func (l *List) removeEnd(name []byte, left bool) error {
	if err := l.removeRow(name); err != nil {
		return err
	}
	switch pos := binary.BigEndian.Uint64(name[1:]); {
	case l.n == 0:
		l.first, l.last = listMiddle, listMiddle
	case !left && l.fractional == 0 && len(name) == wholeNameLen:
		l.last = pos - 1
	case !left:
		l.last = pos // an element may remain at the whole position
	case l.fractional == 0:
		l.first = pos + 1
	default:
		l.first = pos
	}
	return nil
}

// removeRow removes an element and leaves the bounds as they are.
func (l *List) removeRow(name []byte) error {
	if err := l.index.update(name, -1); err != nil {
		return err
	}
	l.n--
	l.changed = true
	if len(name) > wholeNameLen {
		l.fractional--
	}
	return l.deleteRow(name)
}

// packedEndElement returns the element at one end of a packed list, and its byte range.
func (l *List) packedEndElement(left bool) (from, to int, e []byte) {
	for b := l.rest; len(b) > 0; {
		var next []byte
		e, next = cutString(b)
		from, to = len(l.rest)-len(b), len(l.rest)-len(next)
		if left {
			break
		}
		b = next
	}
	return from, to, e
}

// Replace overwrites the element at a position.
func (l *List) Replace(at ListPos, element []byte) error {
	if l.id != 0 {
		l.shrunk = true
		return l.setRow(at.name, element)
	}
	l.body = appendString(l.body[:0], element)
	if l.staysPacked(len(l.rest) - (at.to - at.from) + len(l.body)) {
		l.splicePacked(at.from, at.to, l.body)
		return nil
	}
	if err := l.unpack(); err != nil {
		return err
	}
	return l.setRow(l.rowName(l.first+uint64(at.index)), element)
}

// Remove removes the elements at the given positions, which must be in list order.
func (l *List) Remove(positions []ListPos) error {
	if l.id == 0 {
		for i := len(positions) - 1; i >= 0; i-- {
			l.splicePacked(positions[i].from, positions[i].to, nil)
			l.n--
		}
		return nil
	}
	for removed, p := range positions {
		var err error
		switch index := p.index - removed; {
		case index == 0 || index == l.n-1:
			err = l.removeEnd(p.name, index == 0)
		case l.hasDensePositions():
			l.index.startDense()
			fallthrough
		default:
			err = l.removeRow(p.name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Trim keeps only the elements with indexes in [from, to].
func (l *List) Trim(from, to int) error {
	if from > to || from >= l.n {
		from, to = l.n, l.n-1
	}
	left, right := from, l.n-1-to
	if l.id == 0 {
		var positions []ListPos
		i := 0
		if err := l.Each(0, false, func(at ListPos, _ []byte) bool {
			if i < from || i > to {
				positions = append(positions, at.Clone())
			}
			i++
			return true
		}); err != nil {
			return err
		}
		return l.Remove(positions)
	}
	if l.removeAll(left+right, &l.index) {
		return nil
	}
	if err := l.trimEnd(left, true); err != nil {
		return err
	}
	return l.trimEnd(right, false)
}

// trimEnd removes n rows at one end.
func (l *List) trimEnd(n int, left bool) (err error) {
	if l.removesAsRange(n) && n < l.n {
		return l.trimEndAsRange(n, left)
	}
	err = l.txn.ReserveRows(n)
	for ; n > 0 && err == nil && l.hasDensePositions(); n-- {
		err = l.removeEnd(l.endRowName(left), left)
	}
	if n <= 0 || err != nil {
		return err
	}
	it := l.iterRows(!left)
	for ; n > 0 && err == nil && it.Next(); n-- {
		err = l.removeEnd(it.Name(), left)
	}
	return l.checkWalkCount(walkCount{left: n}, errors.Join(err, it.Close()))
}

// trimEndAsRange removes n elements at one end, which are not all, as a range.
func (l *List) trimEndAsRange(n int, left bool) error {
	rank, kept := 0, n // of the first removed element, and of its neighbor that stays
	if !left {
		rank, kept = l.n-n, l.n-n-1
	}
	var keys [3][]byte
	for i, at := range [...]int{rank, rank + n - 1, kept} {
		var err error
		if keys[i], err = l.keyAt(at); err != nil {
			return err
		}
	}
	first, last, edge := keys[0], keys[1], keys[2]
	split := edge
	if !left {
		split = first
	}
	fractional, err := l.fractionalBefore(split)
	if err = cmp.Or(err, l.index.subtract(rank, n)); err != nil {
		return err
	}
	if left {
		l.first, l.fractional = binary.BigEndian.Uint64(edge), l.fractional-fractional
	} else {
		l.last, l.fractional = binary.BigEndian.Uint64(edge), fractional
	}
	return l.removeRange(layout.NameElement, first, last, n)
}

// fractionalBefore returns the number of elements at fractional positions before a key.
func (l *List) fractionalBefore(key []byte) (uint64, error) {
	if l.fractional == 0 {
		return 0, nil
	}
	all := nameRange{bytes.Clone(l.rowName(l.first)), bytes.Clone(l.rowName(l.last + 1))}
	n, err := l.countFromNearerEnd(all, append([]byte{layout.NameElement}, key...), int(l.fractional), func(name []byte) int {
		return min(len(name)-wholeNameLen, 1)
	})
	return uint64(n), err
}

// endRowName returns the name of the row at one end of a list with dense positions.
func (l *List) endRowName(left bool) []byte {
	if left {
		return l.rowName(l.first)
	}
	return l.rowName(l.last)
}

// Save writes the meta row and the index.
func (l *List) Save() error {
	if err := l.index.save(); err != nil {
		return err
	}
	if l.mayRepack() {
		if err := l.repack(); err != nil {
			return err
		}
	}
	var bounds []byte
	if l.id != 0 {
		bounds = binary.BigEndian.AppendUint64(make([]byte, 0, 26), l.first)
		bounds = binary.BigEndian.AppendUint64(bounds, l.last)
		bounds = binary.AppendUvarint(bounds, l.fractional)
	}
	return l.save(bounds)
}

func (l *List) repack() error {
	var packed []byte
	var names [][]byte
	it := l.iterRows(false)
	size := 0
	for it.Next() {
		if size += l.noteRow(it.Name(), len(it.Value())); size > repackBytes {
			break
		}
		packed = appendString(packed, it.Value())
		names = append(names, bytes.Clone(it.Name()))
	}
	if err := it.Close(); err != nil || size > repackBytes {
		return err
	}
	if len(names) != l.n {
		return l.countMismatchError()
	}
	for _, name := range names {
		if err := l.deleteRow(name); err != nil {
			return err
		}
	}
	if err := l.switchToPacked(); err != nil {
		return err
	}
	l.splicePacked(0, 0, packed)
	return nil
}

// Encoding returns the reply to OBJECT ENCODING.
func (l *List) Encoding() string { return "quicklist" }
