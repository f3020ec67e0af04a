package collection

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Repair recomputes the count, the bounds and the indexes of a collection from the elements that it
// stores. It removes no element, so it is harmless for a consistent key. A key without elements is
// deleted, unless it is a stream. Strings and consumer groups are left as they are.
func Repair(t *kv.Txn, key []byte) (err error) {
	defer recoverBadMeta(key, &err)
	e, ok, err := t.Lookup(key)
	if err != nil || !ok {
		return err
	}
	e.Value = bytes.Clone(e.Value)
	if err := restoreRemovedFlag(t, e); err != nil {
		return err
	}
	var c interface {
		Open(rows kv.RowReader, key []byte, e kv.Entry, ok bool) error
		Save() error
		setFlag(flag byte)
		resetCount(packed int) error
		repairRow(name, value []byte) error
	}
	switch e.Type {
	case kv.TypeList:
		c = new(List)
	case kv.TypeSet:
		c = new(Set)
	case kv.TypeZSet:
		c = new(ZSet)
	case kv.TypeHash:
		c = new(Hash)
	case kv.TypeStream:
		c = new(Stream)
	default:
		return nil
	}
	if err := c.Open(t, key, e, true); err != nil {
		return err
	}
	err = c.resetCount(len(DecodePackedElements(e.Type, e.Value)))
	if err == nil && e.Rows != 0 {
		err = eachStoredRow(LiveRows(t, e), e.Rows, func(name, value []byte) error {
			if layout.NeedsLongMembers(name, value) {
				c.setFlag(layout.FlagLongMembers)
			}
			return c.repairRow(name, value)
		})
	}
	if err != nil {
		return err
	}
	return c.Save()
}

// restoreRemovedFlag sets the flag in e.Value and the mark if the collection has removed ranges, so
// that their rows are not counted as elements.
func restoreRemovedFlag(t *kv.Txn, e kv.Entry) error {
	if e.Rows == 0 {
		return nil
	}
	if holds, err := HoldsRemovedRows(t, e.Rows); !holds || err != nil {
		return err
	}
	e.Value[0] |= layout.FlagRemoved
	return t.MarkRemoved(e.Rows, 0, 0)
}

// recoverBadMeta turns the panic of a decoder into an error. Functions that run outside a client
// session defer it, because nothing else recovers there.
func recoverBadMeta(key []byte, err *error) {
	if v := recover(); v == errBadMeta {
		*err = fmt.Errorf("%w: key %.200q", errBadMeta, key)
	} else if v != nil {
		panic(v)
	}
}

// eachStoredRow iterates over all rows of a collection, ignoring its bounds.
func eachStoredRow(rows kv.RowReader, id kv.ID, fn func(name, value []byte) error) (err error) {
	it := rows.ScanRows(id, nil, []byte{0xff}, false)
	defer func() { err = errors.Join(err, it.Close()) }()
	for err == nil && it.Next() {
		err = fn(it.Name(), it.Value())
	}
	return err
}

// resetCount starts a repair with the number of packed elements; repairRow counts the others.
func (h *head) resetCount(packed int) error {
	h.n, h.changed = packed, true
	if h.id == 0 {
		return nil
	}
	return h.setRow([]byte{layout.NameOwner}, h.key)
}

// resetCount also drops the count index, which Save builds again.
func (l *List) resetCount(packed int) error {
	return errors.Join(l.index.drop(), l.head.resetCount(packed))
}

// resetCount also drops the count index, which Save builds again.
func (z *ZSet) resetCount(packed int) error {
	return errors.Join(z.index.drop(), z.head.resetCount(packed))
}

func (s *Set) repairRow(name, _ []byte) error {
	if name[0] == layout.NameMember {
		s.n++
	}
	return nil
}

func (l *List) repairRow(name, _ []byte) error {
	if name[0] != layout.NameElement {
		return nil
	}
	l.last = binary.BigEndian.Uint64(name[1:])
	if l.n++; l.n == 1 {
		l.first, l.fractional = l.last, 0
	}
	if len(name) > wholeNameLen {
		l.fractional++
	}
	return nil
}

func (s *Stream) repairRow(name, _ []byte) error {
	if name[0] != layout.NameEntry {
		return nil
	}
	id := streamIDOf(name[1:])
	if s.n++; s.n == 1 {
		s.First = id
	}
	if id.Compare(s.Last) > 0 {
		s.Last = id
	}
	return nil
}

// repairRow restores either row of a member from the other. If they disagree, the score row wins.
// A rank row with a label cannot restore its member.
func (z *ZSet) repairRow(name, value []byte) error {
	switch name[0] {
	case layout.NameScore:
		z.n++
		rank := storedRankRow(name, value)
		z.widenBounds(rank.name)
		return z.ensureRow(rank)
	case layout.NameRank:
		z.name = appendElementName(z.name[:0], name, value)
		switch stored, ok, err := z.rows.Row(z.id, z.name); {
		case err != nil:
			return err
		case !ok && len(value) == 0:
			z.n++
			return z.writeShortMember(ScoredMember{name[indexHead:], decodeScore(name[1:])})
		case !ok || !bytes.Equal(storedRankRow(z.name, stored).name, name):
			return z.deleteRow(name)
		}
	}
	return nil
}

func (h *Hash) repairRow(name, value []byte) error {
	switch name[0] {
	case layout.NameField:
		h.n++
		field, data := splitMemberRow(name, value)
		if at, _ := cutExpiry(data); at != 0 {
			h.trackExpiry(at)
			return h.ensureRow(expiryRow(at, field))
		}
	case layout.NameExpiry:
		at, _ := layout.SplitExpiryRow(name)
		data, _, err := h.memberData(appendElementName(h.name[:0], name, value))
		if err != nil {
			return err
		}
		if stored, _ := binary.Uvarint(data); int64(stored) != at {
			return h.deleteRow(name)
		}
	}
	return nil
}

// ensureRow writes an index row if it is missing, which keeps the record of a repair small.
func (h *head) ensureRow(r indexRow) error {
	if _, ok, err := h.rows.Row(h.id, r.name); ok || err != nil {
		return err
	}
	return h.setRow(r.name, r.value)
}
