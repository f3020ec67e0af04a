package kv

import (
	"bytes"
	"cmp"

	"repld/internal/kv/emptyranges"
)

// A script that reads and deletes the first element in a loop would step over all its earlier
// deletions each time (R27). A record with many deletions therefore remembers the ranges that its
// scans have found empty, as package emptyranges does for Pebble's tombstones.

// txnGaps are the ranges without rows in the state as a record sees it.
type txnGaps struct {
	known     *emptyranges.Set // nil until a scan follows minEmptyCost deletions
	deletions int
	writes    int // an iterator that has missed one cannot tell that a range is empty
}

// track must be called for each change of a row.
func (g *txnGaps) track(row []byte, deleted bool) {
	if deleted {
		g.deletions++
		return
	}
	g.writes++
	if g.known != nil {
		g.known.Exclude(row)
	}
}

// worthSkipping reports whether scans should use skipping.
func (g *txnGaps) worthSkipping() bool { return g.deletions >= minEmptyCost }

// skipping returns an iterator over rows that seeks past the known gaps. It calls open for each
// part in between, which must always read the rows as they are now.
func (g *txnGaps) skipping(rows rowRange, head int, open func(rowRange) *RowIterator) *RowIterator {
	if g.known == nil {
		g.known = emptyranges.NewSet()
	}
	all := emptyranges.Range{From: rows.from, To: rows.to}
	it := &RowIterator{prefixLen: head}
	it.add(&gapSkipper{
		gaps: g, known: g.known.Clone(), writes: g.writes, open: open,
		rows: rows, rest: all, segment: new(RowIterator),
	})
	return it
}

// gapSkipper is the rowSource of [txnGaps.skipping].
type gapSkipper struct {
	gaps   *txnGaps
	known  *emptyranges.Set // gaps.known when the scan began
	writes int              // gaps.writes at that time
	open   func(rowRange) *RowIterator

	rows     rowRange
	rest     emptyranges.Range // the keys beyond segment
	segment  *RowIterator
	previous []byte // the row that next returned last
	err      error
}

func (s *gapSkipper) next() bool {
	cost := -s.segment.hidden
	for !s.segment.Next() {
		cost += s.segment.hidden + seekCost
		if s.err = s.segment.Close(); s.err != nil {
			return false
		}
		keys, ok := s.known.TakeSegment(&s.rest, s.rows.reverse)
		if !ok {
			s.passed(nil, cost)
			return false
		}
		s.segment = s.open(rowRange{from: keys.From, to: keys.To, reverse: s.rows.reverse})
	}
	s.passed(s.segment.key, cost+s.segment.hidden)
	return true
}

// passed moves on to a row, or to the end for nil. It remembers the gap before it if it was costly.
func (s *gapSkipper) passed(row []byte, cost int) {
	if cost >= 2*seekCost && s.writes == s.gaps.writes {
		s.gaps.known.Add(s.rows.between(s.previous, row))
	}
	s.previous = append(s.previous[:0], row...)
}

func (s *gapSkipper) row() (key, value []byte, deleted bool) {
	return s.segment.key, s.segment.value, false
}

func (s *gapSkipper) failure() error { return s.err }

func (s *gapSkipper) close() error { return cmp.Or(s.err, s.segment.Close()) }

// between returns a copy of the range between two consecutive rows of a scan. nil stands for its
// start or end.
func (r rowRange) between(previous, current []byte) emptyranges.Range {
	below, above := previous, current
	if r.reverse {
		below, above = above, below
	}
	from, to := bytes.Clone(r.from), r.to
	if below != nil {
		from = append(bytes.Clone(below), 0)
	}
	if above != nil {
		to = above
	}
	return emptyranges.Range{From: from, To: bytes.Clone(to)}
}
