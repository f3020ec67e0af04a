package predicate

import (
	"time"

	"repld/internal/archive"
	"repld/wal"
)

// Search finds the records that --before names. It must be given the frames of a log in order.
type Search struct {
	filter EffectFilter
	after  wal.LSN
	before *archive.TimeTarget // of the frames to pass over; nil if there are none
}

// NewSearch returns a search among the records after an LSN that may have been written at or after
// since. Both may be zero.
func NewSearch(filter EffectFilter, after wal.LSN, since time.Time) Search {
	s := Search{filter: filter, after: after}
	if !since.IsZero() {
		s.before = &archive.TimeTarget{Time: since.Add(-time.Nanosecond)}
	}
	return s
}

// covers reports whether the next frame has records to search.
func (s Search) covers(f *wal.Frame) bool {
	return (s.before == nil || s.before.Place(f) != archive.ByTarget) && f.Last() > s.after
}

// Matches returns the matching records of the next frame.
func (s Search) Matches(f *wal.Frame) (found []wal.Record, err error) {
	if !s.covers(f) {
		return nil, nil
	}
	err = f.Each(func(r wal.Record) error {
		if r.LSN <= s.after {
			return nil
		}
		n, err := s.filter.Count(r)
		if n > 0 {
			found = append(found, r)
		}
		return err
	})
	return found, err
}
