package collection

import (
	"strconv"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Set is an unordered collection of unique members.
type Set struct{ head }

// Open initializes s from the entry of key. If ok is false, the set is empty.
func (s *Set) Open(rows kv.RowReader, key []byte, e kv.Entry, ok bool) error {
	return s.open(rows, kv.TypeSet, key, e, ok)
}

// maxIntsetEntries is the size up to which Redis encodes a set of integers as an intset.
const maxIntsetEntries = 512

func (s *Set) findPacked(member []byte) (from, to int, ok bool) {
	for b := s.rest; len(b) > 0; {
		m, next := cutString(b)
		if string(m) == string(member) {
			return len(s.rest) - len(b), len(s.rest) - len(next), true
		}
		b = next
	}
	return 0, 0, false
}

// Has reports whether the set has a member.
func (s *Set) Has(member []byte) (bool, error) {
	if s.n == 0 {
		return false, nil
	}
	if s.id == 0 {
		_, _, ok := s.findPacked(member)
		return ok, nil
	}
	_, ok, err := s.rows.Row(s.id, s.memberRowName(layout.NameMember, member))
	return ok, err
}

// Add adds a member and reports whether it is new.
func (s *Set) Add(member []byte) (bool, error) {
	if err := s.admitMember(member); err != nil {
		return false, err
	}
	if s.id == 0 {
		if _, _, ok := s.findPacked(member); ok {
			return false, nil
		}
		s.trackEncoding(member)
		if s.fitsPacked(encodedLen(member)) {
			s.makeWritable()
			s.rest = appendString(s.rest, member)
			s.n++
			return true, nil
		}
		if err := s.unpack(); err != nil {
			return false, err
		}
	}
	name := s.memberRowName(layout.NameMember, member)
	_, ok, err := s.rows.Row(s.id, name)
	if ok || err != nil {
		return false, err
	}
	s.trackEncoding(member)
	s.n++
	s.changed = true
	return true, s.setRow(name, s.beginMemberRow(member))
}

// trackEncoding tracks the encoding that Redis would use, for OBJECT ENCODING.
func (s *Set) trackEncoding(added []byte) {
	if s.n > 0 && s.flags&layout.FlagIntegers == 0 {
		return
	}
	integer := isInteger(added)
	switch {
	case s.n == 0 && integer:
		s.flags |= layout.FlagIntegers
	case !integer || s.n >= maxIntsetEntries:
		s.flags &^= layout.FlagIntegers
	}
}

// isInteger reports whether b is the canonical decimal form of a 64-bit integer.
func isInteger(b []byte) bool {
	if len(b) == 0 || len(b) > 20 {
		return false
	}
	v, err := strconv.ParseInt(string(b), 10, 64)
	var digits [20]byte
	return err == nil && string(strconv.AppendInt(digits[:0], v, 10)) == string(b)
}

func (s *Set) unpack() error {
	b := s.rest
	if err := s.switchToUnpacked(); err != nil {
		return err
	}
	for len(b) > 0 {
		m, next := cutString(b)
		if err := s.setRow(s.memberRowName(layout.NameMember, m), nil); err != nil {
			return err
		}
		b = next
	}
	return nil
}

// Remove removes a member and reports whether it existed.
func (s *Set) Remove(member []byte) (bool, error) {
	if s.id == 0 {
		from, to, ok := s.findPacked(member)
		if ok {
			s.splicePacked(from, to, nil)
			s.n--
		}
		return ok, nil
	}
	name := s.memberRowName(layout.NameMember, member)
	_, ok, err := s.rows.Row(s.id, name)
	if !ok || err != nil {
		return false, err
	}
	s.n--
	s.changed = true
	return true, s.deleteMemberRow(name, member)
}

// Each calls fn for each member until it returns false. member is valid only during the call.
func (s *Set) Each(fn func(member []byte) bool) error {
	count := walkCount{left: s.n}
	err := s.each(func(member []byte) bool { return count.step(fn(member)) })
	return s.checkWalkCount(count, err)
}

func (s *Set) each(fn func(member []byte) bool) error {
	if s.id == 0 {
		for b := s.rest; len(b) > 0; {
			m, next := cutString(b)
			if !fn(m) {
				return nil
			}
			b = next
		}
		return nil
	}
	return s.eachRow(layout.NameMember, 0, func(_ uint32, member, _ []byte) bool { return fn(member) })
}

// Scan calls fn for about count members, starting at cursor. It returns the next cursor, or 0 at
// the end.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte)) (next uint64, err error) {
	if s.id == 0 {
		return 0, s.Each(func(m []byte) bool { fn(m); return true })
	}
	return s.scan(layout.NameMember, cursor, count, func(member, _ []byte) { fn(member) })
}

// Save writes the meta row.
func (s *Set) Save() error {
	if s.mayRepack() {
		var packed []byte
		size := 0
		if err := s.Each(func(m []byte) bool {
			if size += s.noteRow(s.memberRowName(layout.NameMember, m), 0); size > repackBytes {
				return false
			}
			packed = appendString(packed, m)
			return true
		}); err != nil {
			return err
		}
		if size <= repackBytes {
			for b := packed; len(b) > 0; {
				var m []byte
				m, b = cutString(b)
				if err := s.deleteRow(s.memberRowName(layout.NameMember, m)); err != nil {
					return err
				}
			}
			if err := s.switchToPacked(); err != nil {
				return err
			}
			s.splicePacked(0, 0, packed)
		}
	}
	return s.save(nil)
}

// Encoding returns the reply to OBJECT ENCODING.
func (s *Set) Encoding() string {
	if s.flags&layout.FlagIntegers != 0 {
		return "intset"
	}
	return "hashtable"
}
