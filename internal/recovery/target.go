package recovery

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"repld/internal/archive"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// Target says where a history is to end. At most one of LSN, Time and Before is set. The zero value
// is the end of the log.
type Target struct {
	LSN  wal.LSN   // the last record to keep
	Time time.Time // keeps the frames that were written by then
	// Before is a predicate. The first record that matches is the first to discard. Expiry and
	// eviction never match.
	Before    string
	After     wal.LSN   // Before passes over the records up to this one,
	Since     time.Time // and over those that are known to be older than this
	End       wal.LSN   // and, if this is set, over those after it
	Databases []int     // if set, Before matches only in these
	// Through and Until, if set, end [Search.Series] in place of a pause. Both are inclusive.
	Through wal.LSN
	Until   time.Time
	// PassFlushes lets a DEL pass over earlier flushes that have cost none of its keys.
	PassFlushes bool
}

// PlanLifetime is how long a plan with a relative time is compared with later commands, which must
// not keep more records. The plan of a restore of 100 GB takes hours.
const PlanLifetime = 24 * time.Hour

// Point is the end of the records that are kept.
type Point struct {
	At      wal.Position // end of the last frame that is kept whole
	LSN     wal.LSN      // the last record that is kept
	Time    time.Time    // of that record; zero if unknown
	Partial *wal.Frame   // the frame after At, if LSN is inside it
	// Reached is set if the point is the target. Otherwise a longer log may have more to keep.
	Reached bool
}

// PointAt returns the point at the end of a frame that was written at a time, which may be zero.
func PointAt(at wal.Position, written time.Time) Point {
	return Point{At: at, LSN: at.LSN, Time: written}
}

// Rest returns a new frame with the records from At to LSN, or none if they are the same.
func (p Point) Rest() ([]*wal.Frame, error) {
	if p.Partial == nil {
		return nil, nil
	}
	var kept []wal.Record
	err := p.Partial.Each(func(r wal.Record) error {
		if r.LSN <= p.LSN {
			kept = append(kept, wal.Record{Kind: r.Kind, Payload: bytes.Clone(r.Payload)})
		}
		return nil
	})
	f, encodeErr := wal.EncodeFrame(p.At, wal.FrameOptions{Epoch: p.Partial.Epoch, Time: p.Time}, kept)
	return []*wal.Frame{f}, cmp.Or(err, encodeErr)
}

// Mistake describes the records that match Target.Before.
type Mistake struct {
	LSN      wal.LSN   `json:"lsn"`
	Time     time.Time `json:"time"`
	Matches  uint64    `json:"matches"`
	LastLSN  wal.LSN   `json:"last_lsn"`
	LastTime time.Time `json:"last_time"`
	Effects  uint64    `json:"-"` // that match, in all those records
}

// Search places a target among the frames of a log. It uses no clock, file or socket.
type Search struct {
	Point
	Mistake Mistake
	Series  admin.Burst // the matches from the first to a pause, or to the target's end
	Bursts  Bursts      // of all matches
	Unread  []Unread    // by [Search.Scan]
	// PassedFlush is the time of the first flush that Target.PassFlushes has passed over, although
	// it may have removed matching keys, as in another database. It is zero if there is none.
	PassedFlush time.Time
	// OnDiscarded, if set, is called with each record from the first match of Target.Before on.
	OnDiscarded func(r wal.Record, written time.Time) error

	target  Target
	filter  predicate.EffectFilter
	read    Point                  // the end of the last frame
	ended   bool                   // no further match belongs to Series
	flushed [layout.Databases]bool // by Series, if it begins with a flush
	named   [layout.Databases]bool // Series deletes a key by name there
	earlier *earlierFlushes        // nil if no flush can be passed over any more
	time    TimeTarget             // of target.Time
	older   TimeTarget             // of the frames before target.Since
}

// NewSearch returns a search among the frames after from.
func NewSearch(t Target, from Point) (s *Search, err error) {
	s = &Search{Point: from, read: from, target: t}
	s.time = TimeTarget{Time: t.Time, Reached: from.Time}
	s.older = TimeTarget{Time: t.Since.Add(-time.Nanosecond)}
	if t.LSN != 0 {
		s.Reached = from.LSN == t.LSN
	}
	if t.Before != "" {
		s.filter, err = predicate.Parse(t.Before)
		s.filter = s.filter.InDatabases(t.Databases)
	}
	if t.PassFlushes && s.filter.NamesRemovals() && !s.filter.NamesFlushes() {
		s.earlier = &earlierFlushes{filter: s.filter, mayHaveKeys: from.LSN > 0}
	}
	return s, err
}

// Add moves the point over what is kept of the next frame. It returns [archive.ErrStop] if no later
// frame can change the result. The point can pass frames that it has first stayed before, because a
// wrong clock shows only afterwards.
func (s *Search) Add(f *wal.Frame) error {
	switch t := &s.target; {
	case t.Before != "":
		return s.addMatches(f)
	case t.LSN != 0 && t.LSN <= f.Last():
		s.keep(f, t.LSN)
		s.Reached = s.LSN == t.LSN
		return archive.ErrStop
	case !t.Time.IsZero():
		place := s.time.Place(f)
		s.Reached = place != ByTarget
		if place == AfterTarget {
			return archive.ErrStop
		}
	}
	if !s.Reached {
		s.keep(f, f.Last())
	}
	return nil
}

// keep keeps the records of f up to last, if it has any.
func (s *Search) keep(f *wal.Frame, last wal.LSN) {
	switch {
	case last == f.Last():
		s.Point = PointAt(f.End(), f.Time)
	case last >= f.First:
		s.Point = Point{At: s.At, LSN: last, Time: f.Time, Partial: f}
	}
}

func (s *Search) addMatches(f *wal.Frame) (err error) {
	isOlder := !s.target.Since.IsZero() && s.older.Place(f) == ByTarget
	if !isOlder && f.Last() > s.target.After {
		err = f.Each(func(r wal.Record) error {
			if err := s.addMatch(r, f.Time.UTC()); err != nil || s.Mistake.Matches == 0 || s.OnDiscarded == nil {
				return err
			}
			return s.OnDiscarded(r, f.Time)
		})
	}
	if s.Mistake.Matches > 0 {
		s.keep(f, s.Mistake.LSN-1)
		s.Reached = true
	} else if err == nil {
		s.keep(f, f.Last())
	}
	s.read = PointAt(f.End(), f.Time)
	return err
}

func (s *Search) addMatch(r wal.Record, written time.Time) error {
	n, err := s.filter.Count(r)
	if err == nil && n == 0 && s.earlier != nil {
		return s.earlier.addOther(r)
	}
	if n == 0 || err != nil || r.LSN <= s.target.After || r.LSN > cmp.Or(s.target.End, r.LSN) {
		return err
	}
	if origin, err := layout.ReadOrigin(r); origin.Expiry || origin.Eviction || err != nil {
		return err
	}
	changes, err := keychange.DecodeWithOrigin(r, written)
	if err != nil {
		return err
	}
	flushes := slices.DeleteFunc(changes.Databases, func(e layout.Effect) bool { return !s.filter.Matches(e) })
	s.passEarlierFlushes(r.LSN, written, flushes, changes.Keys)
	match := admin.Burst{
		First: written, Last: written, FirstLSN: r.LSN, LastLSN: r.LSN,
		Records: 1, Effects: n, Flushes: uint64(min(len(flushes), 1)), Peak: n, PeakTime: written,
	}
	if s.ended = s.ended || s.isAfterSeries(match); s.ended && s.Series.Records == 0 {
		return nil // the range has no match
	}
	m := &s.Mistake
	if m.Matches == 0 {
		m.LSN = r.LSN
		m.Time = written
	}
	m.Matches++
	m.Effects += n
	m.LastLSN = r.LSN
	m.LastTime = written
	for _, k := range changes.Keys {
		s.named[k.Database] = s.named[k.Database] || (!s.ended && k.Deleted && s.filter.MatchesKey(k))
	}
	if s.Bursts.add(match); !s.ended {
		s.addToSeries(match, flushes)
	}
	return nil
}

// passEarlierFlushes begins the search again at the first deletion by name, if the flushes before
// it have cost none of its keys.
func (s *Search) passEarlierFlushes(lsn wal.LSN, at time.Time, flushes []layout.Effect, keys []*keychange.Key) {
	switch {
	case s.earlier == nil:
		return
	case len(flushes) > 0:
		s.earlier.addFlushes(lsn, at, flushes, keys)
		return
	case !s.earlier.since.IsZero() && Continues(s.Mistake.LastTime, at): // they are one series
	case s.Mistake.Matches > 0 && s.earlier.areHarmless(keys):
		s.Point, s.Mistake, s.Series, s.Bursts = s.read, Mistake{}, admin.Burst{}, nil
		s.PassedFlush = s.earlier.since
		s.ended = false
		clear(s.flushed[:])
	}
	s.earlier = nil
}

func (s *Search) isAfterSeries(match admin.Burst) bool {
	t := s.target
	if t.Through == 0 && t.Until.IsZero() {
		return s.Series.Records > 0 && !Continues(s.Series.Last, match.First)
	}
	return (t.Through != 0 && match.FirstLSN > t.Through) || (!t.Until.IsZero() && match.First.After(t.Until))
}

// BeginsWithFlush reports whether the first match is a flush.
func (s *Search) BeginsWithFlush() bool { return slices.Contains(s.flushed[:], true) }

func (s *Search) addToSeries(match admin.Burst, flushes []layout.Effect) {
	if extend(&s.Series, match); s.Series.Records > 1 && !s.BeginsWithFlush() {
		return
	}
	for db := range s.flushed {
		isFlushed := slices.ContainsFunc(flushes, keychange.Name{Database: db}.AffectedBy)
		s.flushed[db] = s.flushed[db] || (isFlushed && s.filter.Covers(db))
	}
}

// Databases returns those of the target, unless the mistake begins with a flush. It then returns
// those that the mistake has flushed, or has deleted a key from. nil stands for all.
func (s *Search) Databases() (list []int) {
	for db, flushed := range s.flushed {
		if flushed || s.named[db] {
			list = append(list, db)
		}
	}
	if !s.BeginsWithFlush() || len(list) == layout.Databases {
		return s.target.Databases
	}
	return list
}

// Check returns an error if a wrong clock leaves the point in doubt; see [TimeTarget.Check].
func (s *Search) Check(now time.Time) error { return s.time.Check(now) }
