package collection

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/test/support/testenv"
	"repld/wal"
)

// rangeModel is an indexModel that can also lose a range.
type rangeModel interface {
	indexModel
	cut(s *state) error
	compareAll(s *state) error
}

// sweep writes one record of the background sweep, and reports whether there was work.
func (s *state) sweep(limit int) (worked bool) {
	defer func(now time.Time) { s.now = now }(s.now)
	s.now = time.UnixMilli(0)
	s.write(func(x *kv.Txn) error {
		id, err := x.BeginRemovedSweep(0)
		if worked = id != 0; worked {
			_, err = SweepRemoved(x, id, limit)
		}
		return err
	})
	return worked
}

// Writes, also into the removed ranges, alternate with removals and with a sweep that lags behind.
// Afterwards the sweep leaves no flag, and verify finds no row too many.
func TestRemovedRanges(t *testing.T) {
	models := map[string]func() rangeModel{
		"list":       func() rangeModel { return new(listModel) },
		"dense list": func() rangeModel { return &listModel{denseUntil: 1 << 30} },
		"zset":       func() rangeModel { return new(returningMembers) },
		"stream":     func() rangeModel { return new(trimmedStream) },
	}
	for name, model := range models {
		for seed := range testenv.Size[uint64](1, 3) {
			t.Run(fmt.Sprint(name, seed), func(t *testing.T) {
				s, m := newStateWith(t, seed, kv.Options{MaxDeletedElements: 4}), model()
				s.write((*kv.Txn).RaiseFormat)
				flagged := 0
				for record := range 120 {
					s.edit(m, 1+s.IntN(40), func(int) error {
						switch n := s.IntN(100); {
						case m.Len() < 2 || n < 85:
							return m.grow(s)
						case n == 85 && m.Len() > []int{20, 150, 400}[seed]:
							return cmp.Or(m.cut(s), m.compareAll(s))
						}
						return m.shrink(s)
					})
					if s.IntN(3) == 0 {
						s.sweep(1 + s.IntN(60))
					}
					s.write(func(x *kv.Txn) error {
						e, ok := entry(t, x)
						if e.HasRemovedRanges() {
							flagged++
						}
						if record%40 == 0 {
							return Repair(x, key)
						}
						return cmp.Or(m.Open(x, key, e, ok), m.compareAll(s))
					})
					if record%10 == 0 {
						if found := s.inconsistencies(); len(found) > 0 {
							t.Fatalf("record %d: %v", record, found)
						}
					}
				}
				for s.sweep(100) {
				}
				s.write(func(x *kv.Txn) error {
					e, ok := entry(t, x)
					if e.HasRemovedRanges() || flagged < 8 || s.seq.MayHaveRemoved() {
						t.Errorf("flagged after %d records, and at the end: %t", flagged, e.HasRemovedRanges())
					}
					return cmp.Or(m.Open(x, key, e, ok), m.compareAll(s))
				})
				s.finish()
			})
		}
	}
}

func (m *listModel) cut(s *state) error {
	from := s.IntN(2) * s.IntN(len(m.want))
	to := max(from, len(m.want)-1-s.IntN(2)*s.IntN(len(m.want)))
	m.want = m.want[from : to+1]
	return m.Trim(from, to)
}

func (m *listModel) compareAll(s *state) error {
	var got [][]byte
	from, reverse := 0, s.IntN(2) == 0
	if reverse {
		from = m.Len() - 1
	}
	err := m.Each(from, reverse, func(_ ListPos, e []byte) bool { got = append(got, bytes.Clone(e)); return true })
	if reverse {
		slices.Reverse(got)
	}
	if !slices.EqualFunc(got, m.want, bytes.Equal) {
		s.Fatalf("%d elements, want %d: %v", len(got), len(m.want), err)
	}
	if err != nil || len(got) == 0 {
		return err
	}
	return m.compare(s)
}

// returningMembers has few names and scores, so that removed members come back with the same score
// or another one.
type returningMembers struct{ zsetModel }

func (m *returningMembers) grow(s *state) error {
	name := s.IntN(2000)
	return m.put(s, ScoredMember{formatInt(name), float64(name%50 + 25*s.IntN(2))})
}

func (m *returningMembers) put(s *state, e ScoredMember) error {
	old, had, err := m.Score(e.Member)
	at := slices.IndexFunc(m.want, func(w ScoredMember) bool { return bytes.Equal(w.Member, e.Member) })
	if had != (at >= 0) || had && old != m.want[at].Score {
		s.Fatalf("member %s: score %v, exists %t, at index %d", e.Member, old, had, at)
	}
	if err != nil || had && old == e.Score {
		return err
	}
	if had {
		m.want = slices.Delete(m.want, at, at+1)
	}
	m.want = slices.Insert(m.want, sort.Search(len(m.want), func(i int) bool { return e.less(m.want[i]) }), e)
	return m.Set(e, old, had)
}

func (m *returningMembers) cut(s *state) (err error) {
	from := s.IntN(2) * s.IntN(len(m.want)-1)
	to := max(from+1, len(m.want)-s.IntN(2)*s.IntN(len(m.want)))
	if to-from == len(m.want) {
		from++
	}
	first, last, n := m.want[from], m.want[to-1], to-from
	if s.IntN(2) == 0 {
		err = m.RemoveRanks(from, n)
	} else if n, err = m.RemoveBetween(BoundBefore(first.Score, first.Member), BoundAfter(last.Score, last.Member)); n != to-from {
		s.Fatalf("%d members were removed, want %d: %v", n, to-from, err)
	}
	m.want = slices.Delete(m.want, from, to)
	return err
}

func (m *returningMembers) compareAll(s *state) error {
	var ordered, scanned []ScoredMember
	err1 := m.EachFromRank(0, true, func(e ScoredMember) bool {
		ordered = append(ordered, ScoredMember{bytes.Clone(e.Member), e.Score})
		return true
	})
	_, err2 := m.Scan(0, 1<<30, func(e ScoredMember) { scanned = append(scanned, ScoredMember{bytes.Clone(e.Member), e.Score}) })
	slices.Reverse(ordered)
	sort.Slice(scanned, func(i, j int) bool { return scanned[i].less(scanned[j]) })
	if want := fmt.Sprint(m.want); fmt.Sprint(ordered) != want || fmt.Sprint(scanned) != want {
		s.Fatalf("%d members in order and %d in a scan, want %d", len(ordered), len(scanned), len(m.want))
	}
	if err := errors.Join(err1, err2); err != nil || len(m.want) == 0 {
		return err
	}
	return m.compare(s)
}

type trimmedStream struct {
	Stream
	want []StreamID
}

func (m *trimmedStream) grow(*state) error {
	if !m.Exists() {
		if err := m.Create(); err != nil {
			return err
		}
	}
	id := StreamID{Ms: m.Last.Ms + 2}
	if len(m.want) == 0 {
		id.Ms = 1 + id.Ms%7 // as after XSETID, so that it falls into a removed range
	}
	m.want = append(m.want, id)
	return m.Add(id, [][]byte{nil, nil})
}

func (m *trimmedStream) shrink(s *state) error {
	at := s.IntN(2) * s.IntN(len(m.want))
	_, err := m.Delete(m.want[at])
	m.want = slices.Delete(m.want, at, at+1)
	return err
}

func (m *trimmedStream) cut(s *state) (err error) {
	n := min(len(m.want), 1+s.IntN(len(m.want)*5/4))
	last, got := m.want[n-1], n
	switch s.IntN(3) {
	case 0:
		err = m.Trim(n)
	case 1:
		got, err = m.TrimBefore(StreamID{Ms: last.Ms + 1}, 0)
	default:
		got, err = m.TrimBefore(LastStreamID, n)
	}
	if _, found, _ := m.Entry(last); found || got != n {
		s.Fatalf("%d entries were removed, want %d; the last is still there: %t", got, n, found)
	}
	m.want = m.want[n:]
	return err
}

func (m *trimmedStream) compare(s *state) error { return m.compareAll(s) }

func (m *trimmedStream) compareAll(s *state) error {
	var got []StreamID
	err := m.Range(StreamID{}, LastStreamID, true, func(id StreamID, _ []byte) bool { got = append(got, id); return true })
	if slices.Reverse(got); !slices.Equal(got, m.want) || m.Len() != len(got) {
		s.Fatalf("%d entries of %d, want %d: %v", len(got), m.Len(), len(m.want), err)
	}
	return err
}

// The rows that a removal reads and writes do not grow with the range, and readers of the log learn
// that the record does not list the elements (R27).
func TestRangeRemovalCost(t *testing.T) {
	const n = 20_000
	var (
		l List
		z ZSet
		r Stream
	)
	for name, c := range map[string]struct {
		editable
		add    func(i int) error
		remove func() error
	}{
		"list": {&l, func(i int) error { return l.Push(formatInt(i), false) }, func() error { return l.Trim(n/2, n-1) }},
		"zset": {&z, func(i int) error { return z.Set(ScoredMember{formatInt(i), float64(i)}, 0, false) }, func() error { return z.RemoveRanks(n/4, n/2) }},
		"stream": {&r, func(i int) error {
			if i == 0 {
				_ = r.Create() // its error is sticky
			}
			return r.Add(StreamID{Ms: uint64(i + 1)}, nil)
		}, func() error { return r.Trim(n - 100) }},
	} {
		s := newState(t, 1)
		s.write((*kv.Txn).RaiseFormat)
		s.edit(c, n, c.add)
		s.apply()
		x := s.seq.Begin(t0)
		var err error
		cost := x.Measure(func() {
			e, ok := entry(t, x)
			err = cmp.Or(c.Open(x, key, e, ok), c.remove(), c.Save())
		})
		if err != nil || cost.Rows > 400 {
			t.Errorf("%s: %d rows, %v", name, cost.Rows, err)
		}
		changes, err := keychange.Decode(walRecord(x))
		if err != nil || len(changes.Keys) != 1 || !changes.Keys[0].RangeRemoved || changes.Keys[0].HasFullValue() {
			t.Errorf("%s: decoded as %+v, %v", name, changes.Keys, err)
		}
		x.Abort()
		s.finish()
	}
}

func walRecord(x *kv.Txn) wal.Record {
	payload := x.Effects()
	return wal.Record{Kind: x.RecordKind(), Payload: payload}
}

// A removed range makes room under the size limit for the records after it.
func TestRemovedRangeMakesRoom(t *testing.T) {
	const n, limit = 1000, 100_000
	s := newStateWith(t, 1, kv.Options{MaxDeletedElements: 4})
	s.write((*kv.Txn).RaiseFormat)
	s.write(func(x *kv.Txn) error { return x.SetSizeLimit(kv.SizeLimit{Bytes: limit}) })
	for s.apply(); !s.seq.SizeStatus().Complete(); s.apply() {
		s.write(func(x *kv.Txn) error { return x.CountNextRows(100) })
	}
	var l List
	s.edit(&l, n, func(int) error { return l.Push(make([]byte, limit/n), false) })
	x := s.seq.Begin(t0)
	e, ok := entry(t, x)
	err := cmp.Or(l.Open(x, key, e, ok), l.Trim(n/2, n-1), l.Save(), x.Set([]byte("other"), make([]byte, limit/4), 0), x.CountBytes())
	if err != nil || !x.ExceedsSizeLimit() {
		t.Errorf("a record that trims and adds at the limit is admitted: %v", err)
	}
	x.Abort()
	s.edit(&l, 1, func(int) error { return l.Trim(n/2, n-1) })
	for more := true; more; more = s.sweep(100) {
		if size := s.seq.SizeStatus(); size.Used() < limit/2 || size.Used() > limit*2/3 {
			t.Fatalf("%d of %d bytes are in use", size.Used(), size.Bytes)
		}
	}
	if size := s.seq.SizeStatus(); size.Removed != 0 {
		t.Errorf("%d bytes count as removed after the sweep", size.Removed)
	}
	s.finish()
}

// A copy gets the removal of a range as commands, unless what is left is smaller.
func TestPatchRemovedRange(t *testing.T) {
	var l List
	var z ZSet
	push := func(i int) error { return l.Push(formatInt(i), false) }
	add := func(i int) error { return z.Set(ScoredMember{formatInt(i), float64(i)}, 0, false) }
	for want, c := range map[string]struct {
		editable
		add    func(i int) error
		remove func() error
	}{
		"LSET key 9 7;LTRIM key 9 -1;":   {&l, push, func() error { return cmp.Or(l.Trim(10, 299), l.Push(formatInt(7), true)) }},
		"DEL key;RPUSH key 298 299;":     {&l, push, func() error { return l.Trim(298, 299) }},
		"ZADD key 3 3;ZREM key 1 2 4 5;": {&z, add, func() error { return cmp.Or(z.RemoveRanks(1, 5), add(3)) }},
	} {
		s := newStateWith(t, 1, kv.Options{MaxDeletedElements: 4})
		s.write((*kv.Txn).RaiseFormat)
		s.edit(c, 300, c.add)
		pin := func() (*kv.ReadView, kv.Entry) {
			s.apply()
			v := s.store.View(t0)
			if err := v.Pin(); err != nil {
				t.Fatal(err)
			}
			e, _ := entry(t, v)
			return v, e
		}
		before, was := pin()
		p, got := Patch{Before: before, Changed: ChangedRows{}}, ""
		s.write(func(x *kv.Txn) error {
			e, ok := entry(t, x)
			err := cmp.Or(c.Open(x, key, e, ok), c.remove(), c.Save())
			changes, _ := keychange.Decode(walRecord(x))
			for _, e := range changes.Rows {
				p.Changed.Add(e.ID, e.Name)
			}
			for _, e := range changes.RemovedRanges {
				p.Changed.AddRemovedRange(e)
			}
			return err
		})
		after, is := pin()
		p.After, p.Send = after, func(words ...[]byte) bool {
			if string(words[0]) == "ZREM" {
				slices.SortFunc(words[2:], bytes.Compare)
			}
			got += string(bytes.Join(words, []byte(" "))) + ";"
			return true
		}
		_, err := p.SendCollection(key, was, is)
		if err := errors.Join(err, before.Close(), after.Close()); err != nil || got != want {
			t.Errorf("sent %q, want %q: %v", got, want, err)
		}
		s.finish()
	}
}

// The removed ranges of a deleted key are swept while its other rows are retained.
func TestSweepOfRetainedGarbage(t *testing.T) {
	s := newStateWith(t, 1, kv.Options{MaxDeletedElements: 4})
	s.write((*kv.Txn).RaiseFormat)
	var l List
	s.edit(&l, 300, func(i int) error { return l.Push(formatInt(i), false) })
	s.edit(&l, 1, func(int) error { return l.Trim(200, 299) })
	s.write(func(x *kv.Txn) error { _, err := x.Delete(key); return err })
	for s.sweep(50) {
	}
	s.write(func(x *kv.Txn) error {
		holds, err := HoldsRemovedRows(x, l.id)
		if _, kept, _ := x.Row(l.id, l.rowName(l.first)); holds || !kept {
			t.Errorf("a range is left: %t; the first element is left: %t", holds, kept)
		}
		return err
	})
	s.finish()
}
