package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Stream holds entries in ID order; each is a list of fields and values. A stream is never packed.
// It continues to exist when empty, because its last ID still matters.
type Stream struct {
	head
	First   StreamID // first existing entry; 0-0 if the stream is empty
	Last    StreamID // last ID assigned
	Deleted StreamID // highest deleted ID, not counting TrimWhile
	Added   uint64   // number of entries ever added

	firstStale bool // First was deleted
}

// streamBounds is the minimum length of a stream's meta row after the entry count.
const streamBounds = 3*streamIDLen + 1

// Open initializes s from the entry of key. If ok is false, the stream does not exist.
func (s *Stream) Open(rows kv.RowReader, key []byte, e kv.Entry, ok bool) error {
	*s = Stream{head: s.head}
	if err := s.open(rows, kv.TypeStream, key, e, ok); err != nil || !ok {
		return err
	}
	if s.id == 0 || len(s.rest) < streamBounds {
		return errBadMeta
	}
	s.First, s.Last, s.Deleted = streamIDOf(s.rest), streamIDOf(s.rest[streamIDLen:]), streamIDOf(s.rest[2*streamIDLen:])
	s.Added, _ = binary.Uvarint(s.rest[3*streamIDLen:])
	return nil
}

// Exists reports whether the stream exists, even if it is empty.
func (s *Stream) Exists() bool { return s.id != 0 }

// Create creates the stream, which must not exist.
func (s *Stream) Create() error { return s.switchToUnpacked() }

// Save writes the meta row.
func (s *Stream) Save() error {
	if !s.changed {
		return nil
	}
	if s.firstStale || s.n == 0 {
		if err := s.findFirst(); err != nil {
			return err
		}
	}
	bounds := make([]byte, 0, streamBounds+binary.MaxVarintLen64)
	bounds = s.Deleted.appendToRowName(s.Last.appendToRowName(s.First.appendToRowName(bounds)))
	return s.writeMetaRow(binary.AppendUvarint(bounds, s.Added))
}

// findFirst updates First. The scan starts at its old value, after all earlier tombstones.
func (s *Stream) findFirst() error {
	var first StreamID
	err := s.Range(s.First, LastStreamID, false, func(id StreamID, _ []byte) bool { first = id; return false })
	s.First, s.firstStale = first, false
	return err
}

// Touch forces Save to write the meta row, which wakes clients that are blocked on the key.
func (s *Stream) Touch() { s.changed = true }

func (s *Stream) entryRowName(id StreamID) []byte {
	s.name = id.appendToRowName(append(s.name[:0], layout.NameEntry))
	return s.name
}

// Add appends an entry. id must be greater than Last.
func (s *Stream) Add(id StreamID, texts [][]byte) error {
	s.body = binary.AppendUvarint(s.body[:0], uint64(len(texts)))
	for _, t := range texts {
		s.body = appendString(s.body, t)
	}
	if s.n == 0 {
		s.First = id
	}
	s.n++
	s.least++ // the same command may trim as many
	s.Last = id
	s.Added++
	s.changed = true
	return s.setRow(s.entryRowName(id), s.body)
}

// DecodeEntry calls begin with the total number of fields and values in an entry, and then fn for
// each of them.
func DecodeEntry(entry []byte, begin func(n int), fn func(text []byte)) {
	n, size := binary.Uvarint(entry)
	begin(int(n))
	for b := entry[size:]; len(b) > 0; {
		var t []byte
		t, b = cutString(b)
		fn(t)
	}
}

// Entry returns an entry, valid until the next one is read.
func (s *Stream) Entry(id StreamID) (entry []byte, ok bool, err error) {
	if s.n == 0 {
		return nil, false, nil
	}
	return s.rows.Row(s.id, s.entryRowName(id))
}

// Delete removes an entry and reports whether it existed.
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
	s.firstStale = s.firstStale || id == s.First
	return s.deleteRow(s.entryRowName(id))
}

// TrimWhile visits entries from the start while more returns true, removes those that removable
// approves, and returns their number. more may be called twice for an entry.
func (s *Stream) TrimWhile(more func(StreamID) bool, removable func(StreamID) (bool, error)) (n int, err error) {
	if s.n == 0 || !more(s.First) {
		return 0, nil
	}
	kept := false
	rangeErr := s.Range(StreamID{}, LastStreamID, false, func(id StreamID, _ []byte) bool {
		proceed, remove := more(id), false
		if proceed {
			remove, err = removable(id)
		}
		switch {
		case err != nil:
		case remove:
			n++
			err = s.remove(id)
		case !kept:
			s.First, s.firstStale, kept = id, false, true
		}
		return proceed && err == nil
	})
	return n, cmp.Or(err, rangeErr)
}

// Trim removes the first n entries. To find the end of many, it reads them or the others,
// whichever are fewer.
func (s *Stream) Trim(n int) error {
	if !s.removesAsRange(n) {
		if err := s.txn.ReserveRows(n); err != nil {
			return err
		}
		keep := s.n - n
		_, err := s.TrimWhile(func(StreamID) bool { return s.n > keep }, func(StreamID) (bool, error) { return true, nil })
		return err
	}
	var last StreamID
	count, reverse := walkCount{left: s.n}, n > s.n/2
	steps := n
	if reverse {
		steps = s.n - n + 1
	}
	err := s.Range(s.First, LastStreamID, reverse, func(id StreamID, _ []byte) bool {
		last, steps = id, steps-1
		return count.step(steps > 0)
	})
	if err = s.checkWalkCount(count, err); err != nil {
		return err
	}
	return s.removeThrough(last, n)
}

// TrimBefore removes the entries with an ID below id, at most limit unless that is 0, and returns
// their number. To count many, it reads those on the shorter side of id, and as many on the other.
func (s *Stream) TrimBefore(id StreamID, limit int) (n int, err error) {
	if s.n == 0 || id.Compare(s.First) <= 0 {
		return 0, nil
	}
	previous, _ := id.Previous()
	counted := cmp.Or(limit, s.txn.MaxDeletedElements()+1)
	err = s.Range(s.First, previous, false, func(StreamID, []byte) bool { n++; return n < counted })
	if err == nil && limit == 0 && n == counted {
		all := nameRange{bytes.Clone(s.entryRowName(s.First)), []byte{layout.NameEntry + 1}}
		n, err = s.countFromNearerEnd(all, bytes.Clone(s.entryRowName(id)), s.n, func([]byte) int { return 1 })
	}
	switch {
	case err != nil:
		return 0, err
	case limit > 0 || !s.removesAsRange(n):
		return n, s.Trim(n)
	}
	var last StreamID
	if err := s.Range(s.First, previous, true, func(id StreamID, _ []byte) bool { last = id; return false }); err != nil {
		return 0, err
	}
	return n, s.removeThrough(last, n)
}

// removeThrough removes the n entries up to and including last as a range.
func (s *Stream) removeThrough(last StreamID, n int) error {
	if s.firstStale { // a range starts at an entry
		if err := s.findFirst(); err != nil {
			return err
		}
	}
	first := s.First
	s.First, s.firstStale = last, true
	return s.removeRange(layout.NameEntry, first.appendToRowName(nil), last.appendToRowName(nil), n)
}

// Range calls fn for the entries in [from, to] until it returns false. entry is valid only during
// the call.
func (s *Stream) Range(from, to StreamID, reverse bool, fn func(id StreamID, entry []byte) bool) error {
	if from.Compare(s.First) < 0 {
		from = s.First // start after the tombstones of trimmed entries
	}
	if s.n == 0 || from.Compare(to) > 0 {
		return nil
	}
	return s.eachID(s.id, []byte{layout.NameEntry}, from, to, reverse, fn)
}

// eachID iterates over the rows whose names consist of prefix and an entry ID.
func (h *head) eachID(rows kv.ID, prefix []byte, from, to StreamID, reverse bool, fn func(id StreamID, value []byte) bool) error {
	low := make([]byte, 0, 2*(len(prefix)+streamIDLen)+1)
	low = from.appendToRowName(append(low, prefix...))
	high := append(to.appendToRowName(append(low[len(low):], prefix...)), 0) // to is inclusive
	it := h.rows.ScanRows(rows, low, high, reverse)
	for it.Next() {
		if name := it.Name(); len(name) == len(prefix)+streamIDLen && !fn(streamIDOf(name[len(prefix):]), it.Value()) {
			break
		}
	}
	return it.Close()
}

// MayHaveGaps reports whether an entry at or after from may have been deleted other than by
// trimming. If so, entry counts cannot be derived from Added.
func (s *Stream) MayHaveGaps(from StreamID) bool {
	return s.n > 0 && !s.Deleted.IsZero() && from.Compare(s.Deleted) <= 0
}

// EntriesAddedThrough returns the number of entries ever added up to and including id, or -1 if
// that is unknown.
func (s *Stream) EntriesAddedThrough(id StreamID) int64 {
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
