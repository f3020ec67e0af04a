package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"repld/internal/kv"
)

// Insert inserts an element before or after a position.
func (l *List) Insert(at ListPos, element []byte, before bool) error {
	if l.id == 0 {
		if l.fitsPacked(encodedLen(element)) {
			l.body = appendString(l.body[:0], element)
			point := at.to
			if before {
				point = at.from
			}
			l.splicePacked(point, point, l.body)
			l.n++
			return nil
		}
		if err := l.unpack(); err != nil {
			return err
		}
		at.name = bytes.Clone(l.rowName(l.first + uint64(at.index)))
	}
	neighbour, err := l.neighbor(at.name, before)
	if err != nil {
		return err
	}
	if neighbour == nil { // it becomes the first or the last
		pos := binary.BigEndian.Uint64(at.name[1:])
		if before {
			pos--
			l.first = pos
		} else {
			pos++
			l.last = pos
		}
		return l.insertRow(l.rowName(pos), element)
	}
	low, high := at.name, neighbour
	if before {
		low, high = neighbour, at.name
	}
	name := rowNameBetween(low, high)
	if name == nil || len(name) > maxNameLen {
		if err := l.renumber(&name, at.name, before); err != nil {
			return err
		}
	} else if l.hasDensePositions() {
		l.index.startDense()
	}
	return l.insertRow(name, element)
}

// wholeNameLen is the length of the row name for a position without a fraction.
const wholeNameLen = 1 + 8

// maxNameLen is the maximum length of an element's row name. A few hundred insertions reach it if
// each falls between the two latest, and the list is then renumbered.
const maxNameLen = wholeNameLen + 48

// neighbor returns the name of the preceding or following row, or nil if there is none.
func (l *List) neighbor(name []byte, before bool) ([]byte, error) {
	var it *kv.RowIterator
	if before {
		it = l.scanKeys(nil, name[1:], true)
	} else {
		it = l.scanKeys(append(bytes.Clone(name[1:]), 0), nil, false)
	}
	var found []byte
	if it.Next() {
		found = bytes.Clone(it.Name())
	}
	return found, it.Close()
}

// rowNameBetween returns a short name that sorts between low and high. The name never ends in a
// zero byte, so another name always fits before it. Earlier versions did write such names;
// rowNameBetween returns nil if high is one and no name fits.
func rowNameBetween(low, high []byte) []byte {
	name := bytes.Clone(low)
	n := 0
	for n < len(low) && n < len(high) && low[n] == high[n] {
		n++
	}
	if n >= wholeNameLen && n < len(low) && n < len(high) && high[n]-low[n] > 1 {
		return append(name[:n], low[n]+(high[n]-low[n])/2)
	}
	if n == len(low) { // low is a prefix of high
		return appendFractionBelow(name, high[n:])
	}
	// high is larger in an earlier byte, so increasing a later byte of low stays below it.
	n = max(n+1, wholeNameLen)
	return appendFractionAbove(name[:n], low[n:])
}

// appendFractionAbove appends a fraction that is greater than f.
//
// Halving the gap suits scattered insertions, but a series in one direction would add a bit each
// time. Such a series leads to fractions that begin with 0xff. After k such bytes, the next k are
// therefore a counter, and the length grows with the logarithm of the number of insertions.
func appendFractionAbove(name, f []byte) []byte {
	k := countLeading(f, 0xff)
	switch {
	case len(f) == 0:
		return append(name, 0x80)
	case k == 0:
		return append(name, byte((int(f[0])+0x100)/2))
	}
	next := make([]byte, 2*k)
	copy(next, f)
	i := len(next) - 1
	for next[i] == 0xff {
		i--
	}
	next[i]++
	return append(name, next[:i+1]...)
}

// appendFractionBelow is the counterpart of [appendFractionAbove], and counts down after zero
// bytes. It returns nil if f has no other bytes.
func appendFractionBelow(name, f []byte) []byte {
	switch k := countLeading(f, 0); k {
	case len(f):
		return nil
	case 0:
		name = append(name, f[0]/2)
	default:
		previous := make([]byte, 2*k)
		copy(previous, f)
		i := len(previous) - 1
		for ; previous[i] == 0; i-- {
			previous[i] = 0xff
		}
		previous[i]--
		name = append(name, previous...)
	}
	if name[len(name)-1] == 0 {
		return append(name, 0x80)
	}
	return name
}

func countLeading(b []byte, c byte) (n int) {
	for n < len(b) && b[n] == c {
		n++
	}
	return n
}

// renumber moves all elements to whole positions, leaving one free before or after at. It stores
// the free position's row name in *name.
func (l *List) renumber(name *[]byte, at []byte, before bool) error {
	if err := cmp.Or(l.txn.ReserveRows(l.n), l.index.drop()); err != nil {
		return err
	}
	type element struct{ name, value []byte }
	var all []element
	it := l.iterRows(false)
	for size := 0; it.Next(); {
		if size += len(it.Value()); l.txn.ReserveBytes(size) != nil {
			break // the error is sticky
		}
		all = append(all, element{bytes.Clone(it.Name()), bytes.Clone(it.Value())})
	}
	if err := cmp.Or(it.Close(), l.txn.ReserveRows(0)); err != nil {
		return err
	}
	for _, e := range all {
		if err := l.deleteRow(e.name); err != nil {
			return err
		}
	}
	l.first, l.fractional = listMiddle, 0
	pos := l.first
	for _, e := range all {
		here := bytes.Equal(e.name, at)
		if here && before {
			*name = bytes.Clone(l.rowName(pos))
			pos++
		}
		if err := l.setRow(l.rowName(pos), e.value); err != nil {
			return err
		}
		pos++
		if here && !before {
			*name = bytes.Clone(l.rowName(pos))
			pos++
		}
	}
	l.last = pos - 1
	return nil
}
