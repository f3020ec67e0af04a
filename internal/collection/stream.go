package collection

import (
	"encoding/binary"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Stream holds entries in the order of their ids, each some texts. It is kept in rows always, and stays when it has no entries left: its last id counts.
type Stream struct {
	head
	First   StreamID // of the entries there are; 0-0 if there are none
	Last    StreamID // given so far
	Deleted StreamID // the highest that was deleted, other than by Cut
	Added   uint64   // entries, ever

	firstGone bool // First was deleted
}

// streamBounds is the least length of what the meta row says behind the number of entries.
const streamBounds = 3*streamIDLen + 1

// Open takes what key holds; see head.open.
func (s *Stream) Open(rows kv.Rows, key []byte, e kv.Entry, ok bool) error {
	*s = Stream{head: s.head}
	if err := s.open(rows, kv.TypeStream, key, e, ok); err != nil || !ok {
		return err
	}
	if s.id == 0 || len(s.rest) < streamBounds {
		return errBody
	}
	s.First, s.Last, s.Deleted = streamIDOf(s.rest), streamIDOf(s.rest[streamIDLen:]), streamIDOf(s.rest[2*streamIDLen:])
	s.Added, _ = binary.Uvarint(s.rest[3*streamIDLen:])
	return nil
}

// Exists reports whether there is a stream, with entries or without.
func (s *Stream) Exists() bool { return s.id != 0 }

// Make makes the stream that does not exist.
func (s *Stream) Make() error { return s.spread() }

// Save writes the meta row.
func (s *Stream) Save() error {
	if !s.changed {
		return nil
	}
	if s.firstGone || s.n == 0 {
		s.First = StreamID{}
		if s.n > 0 {
			if err := s.Range(StreamID{}, LastStreamID, false, func(id StreamID, _ []byte) bool { s.First = id; return false }); err != nil {
				return err
			}
		}
		s.firstGone = false
	}
	bounds := s.Deleted.appendRow(s.Last.appendRow(s.First.appendRow(nil)))
	return s.write(binary.AppendUvarint(bounds, s.Added))
}

// Touch has Save write the meta row, so that who waits for the key looks again.
func (s *Stream) Touch() { s.changed = true }

func (s *Stream) entry(id StreamID) []byte {
	s.name = id.appendRow(append(s.name[:0], layout.NameEntry))
	return s.name
}

// Add adds an entry behind the others: its id is higher than Last.
func (s *Stream) Add(id StreamID, texts [][]byte) error {
	value := binary.AppendUvarint(nil, uint64(len(texts)))
	for _, t := range texts {
		value = appendText(value, t)
	}
	if s.n == 0 {
		s.First = id
	}
	s.n++
	s.Last = id
	s.Added++
	s.changed = true
	return s.setRow(s.entry(id), value)
}

// Texts calls fn for each text of an entry, after it has told begin how many there are.
func Texts(entry []byte, begin func(n int), fn func(text []byte)) {
	n, size := binary.Uvarint(entry)
	begin(int(n))
	for b := entry[size:]; len(b) > 0; {
		var t []byte
		t, b = text(b)
		fn(t)
	}
}

// Entry returns an entry, valid until the next one is read.
func (s *Stream) Entry(id StreamID) (entry []byte, ok bool, err error) {
	if s.n == 0 {
		return nil, false, nil
	}
	return s.rows.Row(s.id, s.entry(id))
}

// Delete removes an entry and reports whether it was there.
func (s *Stream) Delete(id StreamID) (bool, error) {
	_, ok, err := s.Entry(id)
	if !ok || err != nil {
		return false, err
	}
	if id.Compare(s.Deleted) > 0 {
		s.Deleted = id
	}
	return true, s.remove(id)
}

func (s *Stream) remove(id StreamID) error {
	s.n--
	s.changed = true
	s.firstGone = s.firstGone || id == s.First
	return s.deleteRow(s.entry(id))
}

// Cut removes entries from the first one on, as long as more says so, and returns how many.
func (s *Stream) Cut(more func(id StreamID) bool) (n int, err error) {
	if s.n == 0 || !more(s.First) {
		return 0, nil
	}
	rangeErr := s.Range(StreamID{}, LastStreamID, false, func(id StreamID, _ []byte) bool {
		if !more(id) {
			s.First, s.firstGone = id, false
			return false
		}
		n++
		err = s.remove(id)
		return err == nil
	})
	if err == nil {
		err = rangeErr
	}
	return n, err
}

// Range calls fn for the entries from one id to another, both included, until it returns false. They are valid during the call.
func (s *Stream) Range(from, to StreamID, reverse bool, fn func(id StreamID, entry []byte) bool) error {
	if from.Compare(s.First) < 0 {
		from = s.First // what was cut off before it need not be passed
	}
	if s.n == 0 || from.Compare(to) > 0 {
		return nil
	}
	return s.eachID(s.id, []byte{layout.NameEntry}, from, to, reverse, fn)
}

// eachID walks rows whose names are a prefix and the id of an entry.
func (h *head) eachID(rows kv.ID, prefix []byte, from, to StreamID, reverse bool, fn func(id StreamID, value []byte) bool) error {
	low := from.appendRow(prefix[:len(prefix):len(prefix)])
	high := append(to.appendRow(prefix[:len(prefix):len(prefix)]), 0) // the last one is included
	it := h.rows.ScanRows(rows, low, high, reverse)
	for it.Next() {
		if name := it.Name(); len(name) == len(prefix)+streamIDLen && !fn(streamIDOf(name[len(prefix):]), it.Value()) {
			break
		}
	}
	return it.Close()
}

// Gaps reports whether an entry from an id on may have been deleted other than from the first one on: then how many were added does not tell how many there are.
func (s *Stream) Gaps(from StreamID) bool {
	return s.n > 0 && !s.Deleted.IsZero() && from.Compare(s.Deleted) <= 0
}

// Position returns which of all entries that were ever added stands at an id, or before it; -1 if that is not known.
func (s *Stream) Position(id StreamID) int64 {
	added, n := int64(s.Added), int64(s.n)
	last := id.Compare(s.Last)
	switch {
	case added == 0:
		return 0
	case n == 0 && last < 1:
		return added
	case !id.IsZero() && id.Compare(s.Deleted) < 0, last > 0:
		return -1
	case last == 0:
		return added
	case s.Deleted.IsZero() || s.Deleted.Compare(s.First) < 0:
		switch id.Compare(s.First) {
		case -1:
			return added - n
		case 0:
			return added - n + 1
		}
	}
	return -1
}
