package collection

import (
	"errors"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// rowOverhead is about what a row adds to its element: the ID and kind in its name, a hash or a
// position, and Pebble's sequence number and lengths.
const rowOverhead = 24

// sampler extrapolates the size of a collection's rows from its first elements.
type sampler struct{ limit, seen, bytes int }

// add counts an element that is stored in the given number of rows, each with size bytes of it. It
// reports whether more elements are wanted.
func (s *sampler) add(rows, size int) bool {
	s.seen++
	s.bytes += rows * (rowOverhead + size)
	return s.seen != s.limit
}

func (s *sampler) total(elements int) int64 {
	return int64(float64(s.bytes) / float64(max(s.seen, 1)) * float64(elements))
}

// EstimateRowBytes returns about how many bytes the rows of the collection at key hold, without its
// meta row and before compression. It reads the given number of elements, or all if that is 0.
func EstimateRowBytes(rows kv.RowReader, key []byte, e kv.Entry, samples int) (int64, error) {
	var h head
	if err := h.open(rows, e.Type, key, e, true); err != nil || h.Packed() {
		return 0, err
	}
	s := sampler{limit: samples}
	var err error
	switch e.Type {
	case kv.TypeHash:
		var c Hash
		if err = c.Open(rows, key, e, true); err == nil {
			err = c.Each(func(field, value []byte) bool { return s.add(1, len(field)+len(value)) })
		}
	case kv.TypeSet:
		var c Set
		if err = c.Open(rows, key, e, true); err == nil {
			err = c.Each(func(member []byte) bool { return s.add(1, len(member)) })
		}
	case kv.TypeZSet:
		var c ZSet
		if err = c.Open(rows, key, e, true); err == nil {
			err = c.All(func(m ScoredMember) bool {
				if isLong(m.Member) {
					return s.add(1, len(m.Member)+layout.LabeledPrefix)
				}
				return s.add(RowsPerMember, len(m.Member)+8)
			})
		}
	case kv.TypeList:
		var c List
		if err = c.Open(rows, key, e, true); err == nil {
			err = c.Each(0, false, func(_ ListPos, element []byte) bool { return s.add(1, len(element)) })
		}
	case kv.TypeStream:
		var c Stream
		if err = c.Open(rows, key, e, true); err == nil {
			return c.estimateRowBytes(s)
		}
	default: // strings have no elements
	}
	return s.total(h.Len()), err
}

// EstimateRemovedBytes returns about how much smaller key is with the entry is than with was, which
// is of the state in rows. The zero Entry stands for no key. A row that was overwritten with a
// shorter value does not count.
func EstimateRemovedBytes(rows kv.RowReader, key []byte, was, is kv.Entry) (int64, error) {
	const samples = 8
	if was.Type == 0 {
		return 0, nil
	}
	removed := int64(max(0, kv.ValueLen(was)-kv.ValueLen(is)))
	if is.Type == 0 {
		removed += int64(len(key))
	}
	if was.Rows == 0 || was.Type == kv.TypeLargeString || was.Type == kv.TypeModule {
		return removed, nil
	}
	var before, after head
	err := errors.Join(before.open(rows, was.Type, key, was, true),
		after.open(rows, is.Type, key, is, is.Rows == was.Rows))
	if err != nil || after.Len() >= before.Len() {
		return removed, err
	}
	all, err := EstimateRowBytes(rows, key, was, samples)
	return removed + all/int64(before.Len())*int64(before.Len()-after.Len()), err
}

// estimateRowBytes includes the consumer groups. A pending entry has two rows of a fixed size.
func (s *Stream) estimateRowBytes(entries sampler) (int64, error) {
	const idBytes = 16
	err := s.Range(StreamID{}, LastStreamID, false, func(_ StreamID, entry []byte) bool {
		return entries.add(1, idBytes+len(entry))
	})
	if err != nil {
		return 0, err
	}
	total := entries.total(s.Len())
	err = s.Groups(func(g *Group) error {
		total += int64(len(g.Name) + (1+2*g.Pending)*(rowOverhead+idBytes))
		return nil
	})
	return total, err
}
