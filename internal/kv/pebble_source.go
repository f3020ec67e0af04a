package kv

import (
	"bytes"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/compactions"
	"repld/internal/kv/emptyranges"
	"repld/internal/kv/nowait"
	"repld/internal/kv/tables"
)

const (
	// minEmptyCost is the cost, in skipped rows, at which a run of deleted rows is remembered.
	minEmptyCost = 48
	// seekCost is the cost of a seek in skipped rows.
	seekCost = 16
	// Reading an iterator's statistics costs a third of a step. A scan reads them after each of its
	// first watchedSteps rows, and for longer only if it skips rows.
	watchedSteps = 16
)

// pebbleSource is a rowSource that reads from Pebble. Its iterator covers one segment at a time:
// the keys up to the next range that is known to be empty.
type pebbleSource struct {
	r      *stateReader
	it     *pebble.Iterator
	rows   rowRange
	filter tables.CollectionFilter
	calls  int // number of calls to next
	value  []byte
	err    error // why next returned false; nil at the end of the range

	empty      emptyranges.View  // zero in a clone
	learns     bool              // the ranges that it finds empty are reported
	rest       emptyranges.Range // the keys beyond the current segment
	segmentEnd []byte            // the upper bound of the current segment
	started    bool              // the iterator has been positioned in the segment

	prefetched bool
	seeks      int
	cost       int    // skipped rows and seeks, when they were last counted
	watchUntil int    // the last call of next whose cost is counted singly
	previous   []byte // the row that next returned last, while calls are watched
	keyBuf     [64]byte
}

// openSource returns a source for a range of Pebble's rows. The caller must hold a reference to the
// store until it closes the source.
func openSource(r *stateReader, rows rowRange) (*pebbleSource, error) {
	if r.miss != nil {
		return nil, r.miss // a scan that is based on missing rows could be arbitrarily long
	}
	r.s.recordRead(compactions.RangeReadCost)
	r.effort.add(searchEffort, 0)
	s := &pebbleSource{r: r, rows: rows, learns: true, watchUntil: watchedSteps}
	if rows.collection() != 0 && engineOf(r.s).files.ExpectMiss() {
		s.prefetch()
	}
	open := func(empty emptyranges.View) (err error) {
		s.empty, s.rest = empty, emptyranges.Range{From: rows.from, To: rows.to}
		o := iterOptions(s.takeSegment())
		if id := rows.collection(); id != 0 {
			o.PointKeyFilters = s.filter.Select(id)
		}
		s.it, err = sourceOf(r).NewIterWithContext(nowait.Context(), o)
		return err
	}
	var err error
	if r.snap != nil {
		err = open(r.snapEmpty)
	} else {
		err = r.s.openWithEmptyRanges(open, func() error { return s.it.Close() })
	}
	if err != nil {
		return nil, readError("walk rows", err)
	}
	return s, nil
}

// prefetch has the kernel read the first blocks of the range, from all tables at once. Pebble would
// wait for one after the other.
func (s *pebbleSource) prefetch() {
	if !s.prefetched && engineOf(s.r.s).files.SeesPageCache() {
		s.prefetched = true
		engineOf(s.r.s).tables.Prefetch(tables.Scan{
			Collection: s.rows.collection(), From: s.rows.from, To: s.rows.to, Reverse: s.rows.reverse,
		})
	}
}

// openWithEmptyRanges opens an iterator or a snapshot, with the ranges that are empty in its state.
// If these change meanwhile, it calls discard and tries again.
func (s *Store) openWithEmptyRanges(open func(emptyranges.View) error, discard func() error) error {
	for tries := 1; ; tries++ {
		empty := s.empty.View()
		if tries == 3 {
			empty = empty.WithoutRanges()
		}
		if err := open(empty); err != nil || s.empty.Holds(empty) {
			return err
		}
		if err := discard(); err != nil {
			return err
		}
	}
}

// clone returns a source for another range of the state that s reads.
func (s *pebbleSource) clone(rows rowRange) (*pebbleSource, error) {
	it, err := s.it.CloneWithContext(nowait.Context(), pebble.CloneOptions{IterOptions: iterOptions(rows)})
	if err != nil {
		return nil, readError("walk rows", err)
	}
	return &pebbleSource{r: s.r, it: it, rows: rows}, nil
}

func iterOptions(r rowRange) *pebble.IterOptions {
	return &pebble.IterOptions{LowerBound: r.from, UpperBound: r.to}
}

// takeSegment removes the next segment from s.rest, with the empty ranges before it. The segment
// has no keys if nothing else is left.
func (s *pebbleSource) takeSegment() rowRange {
	if segment, ok := s.empty.TakeSegment(&s.rest, s.rows.reverse); ok {
		s.segmentEnd = segment.To
		return rowRange{from: segment.From, to: segment.To}
	}
	return rowRange{from: s.rows.from, to: s.rows.from}
}

func (s *pebbleSource) next() bool {
	if s.err != nil {
		return false
	}
	nowait.Set(s.r.nonblocking)
	defer nowait.Set(false)
	defer s.r.recordTableReads(engineOf(s.r.s).files.Reads())
	s.calls++
	ok := s.step()
	if ok {
		s.value, s.err = s.it.ValueAndErr()
		if err := s.r.reserveValue(len(s.value), rowCopies); err != nil {
			s.err = err
			return false
		}
	} else {
		s.err = s.it.Error()
	}
	switch {
	case s.err == nil:
		if s.learns && (s.calls <= s.watchUntil || s.calls%watchedSteps == 0) {
			s.watch(ok)
		}
		return ok
	case errors.Is(s.err, ErrWouldBlock):
		s.prefetch()
		s.err = s.r.recordMiss().addRange(s.rows, s.calls)
	default:
		s.err = readError("walk rows", s.err)
	}
	return false
}

func (s *pebbleSource) step() bool {
	for !s.stepInSegment() {
		if s.it.Error() != nil || s.rest.Empty() {
			return false
		}
		segment := s.takeSegment()
		s.it.SetBounds(segment.from, segment.to)
		s.started, s.seeks = false, s.seeks+1
	}
	return true
}

func (s *pebbleSource) stepInSegment() bool {
	first := !s.started
	s.started = true
	switch {
	case first && s.rows.reverse:
		return s.it.Last()
	case first:
		return s.it.First()
	case s.rows.reverse:
		return s.it.Prev()
	case !s.rest.Empty() && isSuccessor(s.it.Key(), s.segmentEnd):
		return false // Next would step over all older versions of the row
	}
	return s.it.Next()
}

// isSuccessor reports whether no key lies between key and next.
func isSuccessor(key, next []byte) bool {
	return len(next) == len(key)+1 && next[len(key)] == 0 && bytes.HasPrefix(next, key)
}

// skipped returns the number of deleted and overwritten rows that the iterator has stepped over.
func (s *pebbleSource) skipped() int {
	stats := s.it.Stats()
	return max(0, stats.ForwardStepCount[pebble.InternalIterCall]+stats.ReverseStepCount[pebble.InternalIterCall]-s.calls)
}

// watch reports the keys between the previous row and the current one, or the end, if passing them
// was costly.
func (s *pebbleSource) watch(onRow bool) {
	cost := s.skipped() + seekCost*s.seeks
	if cost-s.cost >= minEmptyCost {
		if s.calls <= s.watchUntil {
			s.r.s.empty.Observe(s.passedKeys(onRow), s.empty)
		}
		s.watchUntil = s.calls + 4*watchedSteps
	}
	if s.cost, s.learns = cost, onRow; onRow {
		if s.previous == nil {
			s.previous = s.keyBuf[:0]
		}
		s.previous = append(s.previous[:0], s.it.Key()...)
	}
}

// passedKeys returns a copy of the range that the last call of next has passed.
func (s *pebbleSource) passedKeys(onRow bool) emptyranges.Range {
	var previous, current []byte
	if s.calls > 1 {
		previous = s.previous
	}
	if onRow {
		current = s.it.Key()
	}
	return s.rows.between(previous, current)
}

func (s *pebbleSource) row() (key, value []byte, deleted bool) { return s.it.Key(), s.value, false }

func (s *pebbleSource) failure() error { return s.err }

func (s *pebbleSource) close() error {
	s.r.s.recordSkipped(s.rows, s.skipped())
	switch err := s.it.Close(); {
	case s.err != nil || err == nil:
		return s.err
	case errors.Is(err, ErrWouldBlock):
		return s.r.recordMiss().addRange(s.rows, s.calls)
	default:
		return readError("walk rows", err)
	}
}
