package collection

import (
	"bytes"
	"cmp"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// LiveRows returns a reader that hides the rows in the removed ranges of e's collection. The
// collection must change only through the types of this package that use this reader.
func LiveRows(rows kv.RowReader, e kv.Entry) kv.RowReader {
	if l, ok := rows.(*liveRows); ok && l.id == e.Rows {
		return l
	}
	if rows == nil || !e.HasRemovedRanges() {
		return rows
	}
	return &liveRows{stored: rows, id: e.Rows}
}

// HoldsRemovedRows reports whether a collection has a removed range that has not been swept.
func HoldsRemovedRows(rows kv.RowReader, id kv.ID) (bool, error) {
	r, err := firstRemoved(rows, id, nil, nil, false)
	return r.to != nil, err
}

// nameRange is the row names in [from, to). A nil bound is open.
type nameRange struct{ from, to []byte }

func (r nameRange) contains(name []byte) bool {
	return bytes.Compare(name, r.from) >= 0 && (r.to == nil || bytes.Compare(name, r.to) < 0)
}

// removedRowName returns the name of the row that holds the removed range with the given end.
func removedRowName(end []byte) []byte { return append([]byte{layout.NameRemoved}, end...) }

// successor returns the first name after the given one.
func successor(name []byte) []byte { return append(name[:len(name):len(name)], 0) }

// firstRemoved returns the first removed range whose end is in [low, high), or the last one if
// reverse is set. A nil bound is open. If there is no such range, its bounds are nil.
func firstRemoved(rows kv.RowReader, id kv.ID, low, high []byte, reverse bool) (r nameRange, err error) {
	limit := removedRowName(high)
	if high == nil {
		limit[0]++
	}
	it := rows.ScanRows(id, removedRowName(low), limit, reverse)
	if it.Next() {
		r = nameRange{bytes.Clone(it.Value()), bytes.Clone(it.Name()[1:])}
	}
	return r, it.Close()
}

// liveRows is the kv.RowReader of a collection with layout.FlagRemoved.
type liveRows struct {
	stored kv.RowReader
	id     kv.ID
	known  []section // the results of recent searches; cleared when a range changes
}

// section is a removed range, or all the names between two of them.
type section struct {
	nameRange
	removed bool
}

const maxKnownSections = 8

// sectionOf returns the section that decides whether a row exists. Unless whole is set, a section
// between two ranges starts at the row, which saves a search.
func (l *liveRows) sectionOf(name, value []byte, whole bool) (s section, err error) {
	switch name[0] {
	case layout.NameScore: // a member is removed together with its rank row
		name = storedRankRow(name, value).name
	case layout.NameRank, layout.NameElement, layout.NameEntry:
	default:
		return s, nil
	}
	for _, s := range l.known {
		if s.contains(name) {
			return s, nil
		}
	}
	next, err := firstRemoved(l.stored, l.id, successor(name), nil, false)
	if s = (section{next, true}); err == nil && (next.to == nil || !next.contains(name)) {
		previous := nameRange{to: bytes.Clone(name)}
		if whole {
			previous, err = firstRemoved(l.stored, l.id, nil, successor(name), true)
		}
		s = section{nameRange: nameRange{previous.to, next.from}}
	}
	if err != nil {
		return section{}, err
	}
	if len(l.known) == maxKnownSections {
		l.known = l.known[1:]
	}
	l.known = append(l.known, s)
	return s, nil
}

// Row implements kv.RowReader.
func (l *liveRows) Row(id kv.ID, name []byte) (value []byte, ok bool, err error) {
	if value, ok, err = l.stored.Row(id, name); !ok || id != l.id {
		return value, ok, err
	}
	if s, err := l.sectionOf(name, value, false); err != nil || s.removed {
		return nil, false, err
	}
	return value, true, nil
}

// ScanRows implements kv.RowReader.
func (l *liveRows) ScanRows(id kv.ID, from, to []byte, reverse bool) *kv.RowIterator {
	it := l.stored.ScanRows(id, from, to, reverse)
	if id != l.id {
		return it
	}
	return kv.NewRowIterator(&liveScan{RowIterator: it, rows: l, left: nameRange{bytes.Clone(from), bytes.Clone(to)}, reverse: reverse})
}

// liveScan iterates over stored rows, and seeks past each removed range.
type liveScan struct {
	*kv.RowIterator
	rows    *liveRows
	left    nameRange // the bounds of the current iterator
	reverse bool
	err     error
}

// Next implements kv.RowFilter.
func (s *liveScan) Next() bool {
	for s.err == nil && s.RowIterator.Next() {
		var in section
		switch in, s.err = s.rows.sectionOf(s.Name(), s.Value(), s.reverse || s.Name()[0] == layout.NameScore); {
		case s.Name()[0] == layout.NameRemoved:
		case !in.removed:
			return s.err == nil
		case s.Name()[0] != layout.NameScore: // which are scattered among the live ones
			s.skip(in.nameRange)
		}
	}
	return false
}

func (s *liveScan) skip(r nameRange) {
	if s.reverse {
		s.left.to = r.from
	} else {
		s.left.from = r.to
	}
	s.err, s.RowIterator = s.RowIterator.Close(), new(kv.RowIterator)
	if s.err == nil && bytes.Compare(s.left.from, s.left.to) < 0 {
		s.RowIterator = s.rows.stored.ScanRows(s.rows.id, s.left.from, s.left.to, s.reverse)
	}
}

// Close implements kv.RowFilter.
func (s *liveScan) Close() error { return cmp.Or(s.err, s.RowIterator.Close()) }
