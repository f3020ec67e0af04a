package collection

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

type editable interface {
	Open(kv.RowReader, []byte, kv.Entry, bool) error
	Save() error
}

// edit opens the key as c, calls fn n times, and saves c, all in one record.
func (s *state) edit(c editable, n int, fn func(i int) error) {
	s.Helper()
	s.write(func(x *kv.Txn) error {
		e, ok := entry(s.T, x)
		err := c.Open(x, key, e, ok)
		for i := range n {
			err = errors.Join(err, fn(i))
		}
		return errors.Join(err, c.Save())
	})
}

func (s *state) inconsistencies() []kv.Inconsistency {
	s.apply()
	sn := must[*kv.Snapshot](s.T)(s.store.Snapshot())
	_, _, err := sn.DigestRanges(s.Context(), 0)
	if err := errors.Join(err, sn.Close()); err != nil {
		s.Fatal(err)
	}
	return sn.Inconsistencies()
}

// Each kind of damage is reported by key, and repaired without the loss of a stored element.
func TestRepair(t *testing.T) {
	var (
		l List
		z ZSet
		h Hash
		m Set
		r Stream
	)
	later := t0.Add(time.Hour).UnixMilli()
	type kind struct {
		c    editable
		head *head
		add  func(i int) error
		walk func() error
	}
	list := kind{&l, &l.head, func(i int) error { return l.Push(formatInt(i), false) },
		func() error { return l.Each(0, false, func(ListPos, []byte) bool { return true }) }}
	zset := kind{&z, &z.head, func(i int) error { return z.Set(ScoredMember{formatInt(i), float64(i - 5)}, 0, false) },
		func() error { return z.All(func(ScoredMember) bool { return true }) }}
	hash := kind{&h, &h.head, func(i int) error { _, err := h.SetWithExpiry(formatInt(i), nil, later); return err },
		func() error { return h.Each(func(_, _ []byte) bool { return true }) }}
	set := kind{&m, &m.head, func(i int) error { _, err := m.Add(formatInt(i)); return err },
		func() error { return m.Each(func([]byte) bool { return true }) }}
	stream := kind{c: &r, head: &r.head, add: func(i int) (err error) {
		if i == 0 {
			err = r.Create()
		}
		return errors.Join(err, r.Add(StreamID{1, uint64(i)}, nil))
	}}
	for name, c := range map[string]struct {
		kind
		size      int
		damage    func() error
		want      string
		walkFails bool
	}{
		"list count":         {list, 200, func() error { l.n++; return nil }, "counts 201", true},
		"packed list count":  {list, 3, func() error { l.n++; return nil }, "counts 4", true},
		"list bound":         {list, 200, func() error { l.last--; return nil }, "exclude 1", true},
		"list fractions":     {list, 200, func() error { l.fractional++; return nil }, "inserted", false},
		"zset bound":         {zset, 200, func() error { z.lowest = AppendScore(nil, 0); return nil }, "exclude 5", true},
		"zset rank missing":  {zset, 200, func() error { return z.deleteRow(shortRankName(0, "5")) }, "index", true},
		"zset rank stale":    {zset, 200, func() error { return z.setRow(shortRankName(9, "5"), nil) }, "index", true},
		"zset score missing": {zset, 200, func() error { return z.deleteRow(z.memberRowName(layout.NameScore, formatInt(5))) }, "stores 199", false},
		"zset node wrong":    {zset, 200, func() error { return z.setRow(z.index.rowName(rootNode), []byte{0, 0, 0, 99, 0, 1, 0, 101, 0}) }, "count index", false},
		"zset node orphaned": {zset, 200, func() error { return z.setRow(z.index.rowName(7), []byte{0, 0, 0, 1, 0}) }, "count index", false},
		"dense list indexed": {list, 200, func() error { return l.setRow(l.index.rowName(rootNode), []byte{0, 0, 0, 200, 1, 1}) }, "count index", false},
		"packed hash count":  {hash, 3, func() error { h.n++; return nil }, "counts 4", true},
		"hash index":         {hash, 200, func() error { return h.updateExpiryIndex(formatInt(5), later, later+1) }, "index", false},
		"hash bound":         {hash, 200, func() error { h.setNextExpiry(later + 1); return nil }, "exclude 200", false},
		"set count":          {set, 200, func() error { m.n--; return nil }, "counts 199", true},
		"set owner":          {set, 200, func() error { return m.deleteRow([]byte{layout.NameOwner}) }, "owner", false},
		"stream bound":       {stream, 5, func() error { r.First.Seq++; return nil }, "exclude 1", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newState(t, 1)
			s.write((*kv.Txn).RaiseFormat)
			s.edit(c.c, c.size, c.add)
			s.edit(c.c, 1, func(int) error { c.head.changed = true; return c.damage() })
			if found := s.inconsistencies(); len(found) != 1 || !bytes.Equal(found[0].Key, key) || !strings.Contains(found[0].Problem, c.want) {
				t.Errorf("found %v, want %q", found, c.want)
			}
			s.edit(c.c, 1, func(int) error {
				if c.walkFails && !errors.Is(c.walk(), kv.ErrInconsistent) {
					t.Error("a walk does not notice the damage")
				}
				return nil
			})
			s.write(func(x *kv.Txn) error { return Repair(x, key) })
			if s.edit(c.c, 0, nil); c.head.n != c.size {
				t.Errorf("%d elements after the repair, want %d", c.head.n, c.size)
			}
			s.finish()
		})
	}
}

func TestListPositionsBetween(t *testing.T) {
	var l List
	first, next := bytes.Clone(l.rowName(7)), bytes.Clone(l.rowName(8))
	names := [][]byte{first, next}
	for _, a := range []byte{0, 1, 2, 0x80, 0xfe, 0xff} {
		for _, rest := range [][]byte{{1}, {0, 0x80}, {0xff}} {
			names = append(names, slices.Concat(first, []byte{a}, rest))
		}
	}
	slices.SortFunc(names, bytes.Compare)
	for i, low := range names {
		for _, high := range names[i+1:] {
			if m := rowNameBetween(low, high); bytes.Compare(low, m) >= 0 || bytes.Compare(m, high) >= 0 || m[len(m)-1] == 0 {
				t.Errorf("middle(%x, %x) = %x", low, high, m)
			}
		}
	}
	if m := rowNameBetween(first, append(bytes.Clone(first), 0)); m != nil {
		t.Errorf("found the position %x where there is none", m)
	}
}

// R14: a field that is renewed in time never reads as expired, in a small or a large hash.
func TestFieldExpiryWaitsForRenewal(t *testing.T) {
	for _, size := range []int{2, 200} {
		s := newState(t, 1)
		var h Hash
		s.edit(&h, size, func(i int) error { _, err := h.SetWithExpiry(formatInt(i), nil, t0.UnixMilli()+1); return err })
		s.apply()
		x := s.seq.Begin(t0)
		x.LinearizeExpiry()
		e, ok := entry(t, x)
		err := errors.Join(h.Open(x, key, e, ok), h.SetExpire(formatInt(0), 0), h.Save())
		x.Commit(s.end.LSN + 1) // and never applied

		v := s.store.View(t0.Add(time.Second))
		v.LinearizeExpiry()
		e, ok = entry(t, v)
		err = errors.Join(err, h.Open(v, key, e, ok))
		_, found, getErr := h.Get(formatInt(0))
		if err := errors.Join(err, getErr, v.Close(), s.store.Close()); err != nil || !found {
			t.Errorf("%d fields: found %t, %v", size, found, err)
		}
	}
}

func shortRankName(score float64, member string) []byte {
	return append(AppendScore([]byte{layout.NameRank}, score), member...)
}
