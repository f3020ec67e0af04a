package collection

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"testing"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// indexModel is a collection, and a slice that holds the same elements.
type indexModel interface {
	editable
	Len() int
	grow(s *state) error
	shrink(s *state) error
	compare(s *state) error // at a random rank
}

// runIndexModel grows a collection to size, changes it, and empties it. If convert is set, it
// comes from state version 2 and is converted between the changes. It returns the highest level of
// a root.
func runIndexModel(s *state, m indexModel, x *countIndex, size int, convert bool) (level byte) {
	records := 0
	step := func(growPercent int) {
		s.edit(m, 1+s.IntN(40), func(i int) error {
			change := m.shrink
			if m.Len() == 0 || s.IntN(100) < growPercent {
				change = m.grow
			}
			if err := change(s); err != nil || i%16 != 0 || m.Len() == 0 {
				return err
			}
			if x.nodes != nil {
				level = max(level, x.nodes[rootNode].level)
			}
			return m.compare(s)
		})
		if records++; records%20 == 0 {
			if found := s.inconsistencies(); len(found) > 0 {
				s.Fatalf("record %d: %v", records, found)
			}
		}
	}
	if convert {
		s.edit(m, 100, func(int) error { return m.compare(s) })
	}
	for m.Len() < size {
		step(95)
	}
	s.write(func(t *kv.Txn) error {
		if _, stored, err := t.Row(x.h.id, x.rowName(rootNode)); err != nil || stored == convert {
			s.Fatalf("index stored: %t, %v", stored, err)
		}
		return t.RaiseFormat()
	})
	for done := false; !done; step(50) {
		s.write(func(t *kv.Txn) error {
			rows, err := BuildIndex(t, key, 100)
			if done = rows < 100; rows > 100+maxRangeRows {
				s.Fatalf("one step has read %d rows", rows)
			}
			return err
		})
	}
	s.edit(m, m.Len(), func(rank int) error {
		r, err := x.findRank(rank)
		if r.needsScan() {
			s.Fatalf("the conversion has left a range of %d rows", r.count)
		}
		return err
	})
	for m.Len() > layout.MaxUncounted {
		step(10)
	}
	for range 40 { // around the size at which the index appears
		step(50 + layout.MaxUncounted - m.Len())
	}
	for m.Len() > 1 {
		step(0)
	}
	s.finish()
	return level
}

type zsetModel struct {
	ZSet
	want   []ScoredMember
	prefix string // long bounds make the tree deep
	score  func(s *state) float64
}

func (m *zsetModel) grow(s *state) error {
	e := ScoredMember{fmt.Append(nil, m.prefix, s.Uint64()), m.score(s)}
	old, had := 0.0, len(m.want) > 0 && s.IntN(8) == 0
	if had {
		at := s.IntN(len(m.want))
		e.Member, old = m.want[at].Member, m.want[at].Score
		m.want = slices.Delete(m.want, at, at+1)
	}
	m.want = slices.Insert(m.want, sort.Search(len(m.want), func(i int) bool { return e.less(m.want[i]) }), e)
	return m.Set(e, old, had)
}

func (m *zsetModel) shrink(s *state) error {
	n := len(m.want)
	at := []int{0, n - 1, n / 2, s.IntN(n)}[s.IntN(4)]
	err := m.RemoveConsecutive(m.want[at:at+1], at == 0, at == n-1)
	m.want = slices.Delete(m.want, at, at+1)
	return err
}

func (m *zsetModel) compare(s *state) error {
	n := len(m.want)
	i := s.IntN(n)
	j := i + s.IntN(n-i)
	from, to := BoundBefore(m.want[i].Score, m.want[i].Member), BoundAfter(m.want[j].Score, m.want[j].Member)
	number := must[int](s.T)
	got := [...]int{number(m.Rank(m.want[i], false)), number(m.Rank(m.want[j], true)), number(m.Count(from, to))}
	if want := [...]int{i, n - 1 - j, j - i + 1}; got != want {
		return fmt.Errorf("rank, reverse rank and count are %v, want %v", got, want)
	}
	var first, want []byte
	offset, reverse := s.IntN(j-i+10), s.IntN(2) == 0
	if offset <= j-i {
		if want = m.want[i+offset].Member; reverse {
			want = m.want[j-offset].Member
		}
	}
	err := m.EachFromOffset(from, to, offset, reverse, func(e ScoredMember) bool { first = bytes.Clone(e.Member); return false })
	if !bytes.Equal(first, want) {
		s.Fatalf("offset %d in [%d, %d], reverse %t: %q, want %q: %v", offset, i, j, reverse, first, want, err)
	}
	return err
}

func TestZSetIndex(t *testing.T) {
	t.Run("deep", func(t *testing.T) {
		m := &zsetModel{prefix: strings.Repeat("p", 80), score: func(s *state) float64 { return math.Inf(s.IntN(2) - 1) }}
		if level := runIndexModel(newState(t, 1), m, &m.index, 5000, false); level < 2 {
			t.Errorf("the root has only reached level %d", level)
		}
	})
	t.Run("converted", func(t *testing.T) {
		m := &zsetModel{score: func(s *state) float64 { return 1000 + 500*s.NormFloat64() }}
		m.want = make([]ScoredMember, 2000)
		for i := range m.want {
			score := i * 7919 % 2000
			m.want[score] = ScoredMember{formatInt(i), float64(score)}
		}
		runIndexModel(newOldState(t, 2, "zset"), m, &m.index, 2000, true)
	})
}

type listModel struct {
	List
	want       [][]byte
	denseUntil int // the list gets no gap before it has had this many elements
}

// pick returns a random index, or false if the next change is to be at an end.
func (m *listModel) pick(s *state) (i int, at ListPos, ok bool) {
	if len(m.want) <= m.denseUntil || s.IntN(4) != 0 {
		return 0, at, false
	}
	m.denseUntil, i = 0, s.IntN(len(m.want))
	if err := m.Each(i, s.IntN(2) == 0, func(p ListPos, _ []byte) bool { at = p.Clone(); return false }); err != nil {
		s.Fatal(err)
	}
	return i, at, true
}

func (m *listModel) grow(s *state) error {
	e := formatInt(s.Int64())
	if i, at, ok := m.pick(s); ok {
		m.want = slices.Insert(m.want, i, e)
		return m.Insert(at, e, true)
	}
	end := s.IntN(2)
	m.want = slices.Insert(m.want, end*len(m.want), e)
	return m.Push(e, end == 0)
}

func (m *listModel) shrink(s *state) error {
	if i, at, ok := m.pick(s); ok {
		m.want = slices.Delete(m.want, i, i+1)
		return m.Remove([]ListPos{at})
	}
	n := len(m.want)
	if n > 4 && s.IntN(20) == 0 {
		m.want = m.want[2 : n-2]
		return m.Trim(2, n-3)
	}
	i := s.IntN(2) * (n - 1)
	got, err := m.Pop(i == 0, nil)
	if !bytes.Equal(got, m.want[i]) {
		s.Fatalf("popped %q, want %q: %v", got, m.want[i], err)
	}
	m.want = slices.Delete(m.want, i, i+1)
	return err
}

func (m *listModel) compare(s *state) error {
	i := s.IntN(len(m.want))
	got, err := m.Index(i, nil)
	if !bytes.Equal(got, m.want[i]) {
		s.Fatalf("element %d of %d is %q, want %q: %v", i, len(m.want), got, m.want[i], err)
	}
	return err
}

func TestListIndex(t *testing.T) {
	t.Run("dense at first", func(t *testing.T) {
		m := &listModel{denseUntil: 4900}
		if level := runIndexModel(newState(t, 3), m, &m.index, 5000, false); level < 1 {
			t.Error("the root has never split")
		}
	})
	t.Run("converted", func(t *testing.T) {
		m := new(listModel)
		for i := range 1500 {
			m.want = append(m.want, formatInt(i))
		}
		runIndexModel(newOldState(t, 4, "list"), m, &m.index, 1500, true)
	})
	t.Run("renumbered", func(t *testing.T) {
		s := newState(t, 5)
		s.write((*kv.Txn).RaiseFormat)
		var l List
		s.edit(&l, 300, func(i int) error { return l.Push(formatInt(i), false) })
		for range 5 {
			s.edit(&l, 100, func(int) error {
				return l.Insert(s.position(&l, l.n/2, false), nil, false) // between the two latest
			})
		}
		if l.fractional >= 400 {
			t.Error("the list was not renumbered")
		}
		s.finish()
	})
}

// Picks pass a chi-squared test, also if most of the hash space is empty.
func TestRandomIsFair(t *testing.T) {
	const members, each = 300, 20
	for _, share := range []uint32{1, 4} {
		s := newState(t, 6)
		var set Set
		s.edit(&set, 10*members, func(i int) (err error) {
			if m := formatInt(i); set.Len() < members && layout.MemberHash(m) <= math.MaxUint32/share {
				_, err = set.Add(m)
			}
			return err
		})
		drawn := map[string]float64{}
		s.edit(&set, members*each, func(int) error {
			m, err := set.Random(s.Rand)
			drawn[string(m)]++
			return err
		})
		chi2 := 0.0
		for _, n := range drawn {
			chi2 += (n - each) * (n - each) / each
		}
		if limit := members + 4*math.Sqrt(2*members); len(drawn) != members || chi2 > limit {
			t.Errorf("1/%d of the hashes: %d members drawn, chi-squared %.0f, limit %.0f", share, len(drawn), chi2, limit)
		}
		s.finish()
	}
}

func TestRandomSkipsExpiredFields(t *testing.T) {
	s := newState(t, 7)
	var h Hash
	s.edit(&h, 300, func(i int) error {
		_, err := h.SetWithExpiry(formatInt(i), formatInt(i%3), t0.UnixMilli()+int64(i%3)-1)
		return err
	})
	s.edit(&h, 100, func(int) error {
		live := must[int](t)(h.LiveLen())
		field, value, err := h.Random(s.Rand, live)
		if live != 100 || string(value) != "2" {
			t.Fatalf("drew %q = %q from %d fields", field, value, live)
		}
		return err
	})
	s.finish()
}

// less is the order of the tests' models.
func (a ScoredMember) less(b ScoredMember) bool {
	return a.Score < b.Score || (a.Score == b.Score && string(a.Member) < string(b.Member))
}

func TestMoveWithinARangeLogsNoIndexNode(t *testing.T) {
	s, z := newStateWith(t, 1, kv.Options{}), new(ZSet)
	s.write((*kv.Txn).RaiseFormat)
	s.edit(z, 3000, func(i int) error { return z.Set(ScoredMember{fmt.Append(nil, i), float64(i)}, 0, false) })
	logged := func(from, to float64) (size int) {
		s.edit(z, 1, func(int) error {
			err := errors.Join(z.Set(ScoredMember{[]byte("10"), to}, from, true), z.Save())
			size = z.txn.Size()
			return err
		})
		return size
	}
	if near, far := logged(10, 12), logged(12, 2000); near > far/2 {
		t.Errorf("a move by 2 ranks logs %d bytes, and one by 2,000 logs %d", near, far)
	}
	if found := s.inconsistencies(); len(found) > 0 {
		t.Error(found)
	}
}
