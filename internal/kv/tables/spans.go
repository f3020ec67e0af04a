package tables

import (
	"bytes"
	"slices"
)

// spans divides the keys at the bounds of all tables, so that one search serves all levels.
type spans struct {
	starts [][]byte   // ascending
	tables [][]*table // that overlap the span, newest first
}

// newSpans takes tables in which, of two that overlap, the newer comes first.
func newSpans(tables []*table) *spans {
	s := new(spans)
	for _, t := range tables {
		s.starts = append(s.starts, t.from, t.to)
	}
	slices.SortFunc(s.starts, bytes.Compare)
	s.starts = slices.CompactFunc(s.starts, bytes.Equal)
	s.tables = make([][]*table, len(s.starts))
	for _, t := range tables {
		for i, end := s.index(t.from), s.index(t.to); i < end; i++ {
			s.tables[i] = append(s.tables[i], t)
		}
	}
	return s
}

// index returns the span of key, or -1 if key precedes all tables.
func (s *spans) index(key []byte) int {
	i, found := slices.BinarySearchFunc(s.starts, key, bytes.Compare)
	if found {
		return i
	}
	return i - 1
}

func (s *spans) at(key []byte) []*table {
	if i := s.index(key); i >= 0 {
		return s.tables[i]
	}
	return nil
}
