package collection

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"repld/internal/kv"
)

// cost is like edit, but returns what the record reads and writes.
func (s *state) cost(c editable, fn func() error) (cost kv.Cost) {
	s.Helper()
	s.apply()
	s.write(func(x *kv.Txn) (err error) {
		cost = x.Measure(func() {
			e, ok := entry(s.T, x)
			err = errors.Join(c.Open(x, key, e, ok), fn(), c.Save())
		})
		return err
	})
	return cost
}

// growable is a collection of any type that can be packed.
type growable struct {
	editable
	add    func(element []byte) error
	remove func(element []byte) error // the last one added
	packed func() bool
}

func growables() map[string]growable {
	l, h, set, z := new(List), new(Hash), new(Set), new(ZSet)
	return map[string]growable{
		"list": {
			l,
			func(e []byte) error { return l.Push(e, false) },
			func([]byte) error { _, err := l.Pop(false, nil); return err },
			l.Packed,
		},
		"hash": {
			h,
			func(e []byte) error { _, err := h.Set(formatInt(h.n), e); return err },
			func([]byte) error { _, err := h.Delete(formatInt(h.n - 1)); return err },
			h.Packed,
		},
		"set": {
			set,
			func(e []byte) error { _, err := set.Add(e); return err },
			func(e []byte) error { _, err := set.Remove(e); return err },
			set.Packed,
		},
		"zset": {
			z,
			func(e []byte) error { return z.Set(ScoredMember{e, float64(z.n)}, 0, false) },
			func(e []byte) error { return z.Remove(ScoredMember{e, float64(z.n - 1)}) },
			z.Packed,
		},
	}
}

// R22: a write to a collection of few elements does not read the others.
func TestSmallWriteBesideLargeElement(t *testing.T) {
	for name, c := range growables() {
		t.Run(name, func(t *testing.T) {
			s := newState(t, 1)
			s.write((*kv.Txn).RaiseFormat)
			s.edit(c, 1, func(int) error { return c.add(make([]byte, 50_000)) })
			for turn, size := range []int{5, 400, 5, 5, 400} {
				const failover = 2 // the new active has to look once
				if turn == failover {
					s.apply()
					s.seq = s.store.NewEvaluator()
				}
				e := bytes.Repeat([]byte("e"), size)
				added := s.cost(c, func() error { return c.add(e) })
				removed := s.cost(c, func() error { return c.remove(e) })
				limit := 500
				if size > 5 {
					limit = 5000 // the element itself is in several keys
				}
				if int(added.Bytes) > limit || (removed.Bytes > 5000 && turn != failover) {
					t.Errorf("turn %d: adding costs %+v, and removing %+v", turn, added, removed)
				}
			}
			s.finish()
		})
	}
}

func TestShortQueueCostsAsMuchAsLongOne(t *testing.T) {
	rows := func(length int) (n int) {
		s := newState(t, 1)
		defer s.finish()
		var l List
		push := func(int) error { return l.Push(make([]byte, 100), true) }
		pop := func() error { _, err := l.Pop(false, nil); return err }
		s.edit(&l, 20, push)
		s.edit(&l, 20-length, func(int) error { return pop() })
		s.edit(&l, 20, func(int) error { return errors.Join(push(0), pop()) })
		for range 20 {
			s.edit(&l, 1, push)
			n += s.cost(&l, pop).Rows
		}
		return n
	}
	if short, long := rows(4), rows(15); short != long {
		t.Errorf("pops touch %d rows in a short queue, and %d in a long one", short, long)
	}
}

func TestTinyCollectionIsPackedAgain(t *testing.T) {
	for name, c := range growables() {
		for size, n := range map[int]int{2000: 1, 100: 20, 3: 200} {
			s := newState(t, 1)
			element := func(i int) []byte { return fmt.Appendf(nil, "%0*d", size, i) }
			s.edit(c, 1, func(int) error { return c.add([]byte("stays")) })
			s.edit(c, n, func(i int) error { return c.add(element(i)) })
			wasPacked := c.packed()
			for i := range n {
				s.edit(c, 1, func(int) error { return c.remove(element(n - 1 - i)) })
			}
			if wasPacked || !c.packed() {
				t.Errorf("%s, %d of %d bytes: packed %t, then %t", name, n, size, wasPacked, c.packed())
			}
			s.finish()
		}
	}
}

func TestHashIsPackedAgainWhenValueShrinks(t *testing.T) {
	s := newState(t, 1)
	var h Hash
	for i, size := range []int{2000, 1, 1} {
		s.edit(&h, 1, func(int) error { _, err := h.Set(formatInt(i%2), make([]byte, size)); return err })
		if h.Packed() != (i != 1) {
			t.Errorf("write %d: packed is %t", i, h.Packed())
		}
	}
	s.finish()
}

// position returns the position of the element with index i.
func (s *state) position(l *List, i int, reverse bool) (at ListPos) {
	s.Helper()
	if err := l.Each(i, reverse, func(p ListPos, _ []byte) bool { at = p.Clone(); return false }); err != nil {
		s.Fatal(err)
	}
	return at
}

// A list of running jobs is never empty, and they end out of order. Its scans must not cover the
// deleted rows of all earlier jobs.
func TestListBoundsFollowRemovals(t *testing.T) {
	for _, left := range []bool{false, true} {
		s := newState(t, 1)
		var l List
		s.edit(&l, 4, func(int) error { return l.Push(make([]byte, maxPackedSingle), left) })
		s.edit(&l, 1000, func(int) error {
			at := s.position(&l, s.IntN(l.n), left)
			return errors.Join(l.Remove([]ListPos{at}), l.Push(nil, left))
		})
		if rows := l.last - l.first + 1; rows > 50 {
			t.Errorf("left %t: a scan of 4 elements covers %d rows", left, rows)
		}
		s.finish()
	}
}

// R22: insertions next to one element do not move the others.
func TestInsertionsAtOnePlace(t *testing.T) {
	for _, before := range []bool{false, true} {
		s := newState(t, 1)
		s.write((*kv.Txn).RaiseFormat)
		var l List
		s.edit(&l, 1000, func(i int) error { return l.Push(formatInt(i), false) })
		pivot := 5
		for i := range 600 {
			cost := s.cost(&l, func() error { return l.Insert(s.position(&l, pivot, false), nil, before) })
			if cost.Rows > 500 {
				t.Fatalf("before %t: insertion %d costs %+v", before, i, cost)
			}
			if before {
				pivot++
			}
		}
		s.finish()
	}
}

// Names stay ordered and short in long series, also where one begins inside another.
func TestNamesOfInsertionSeries(t *testing.T) {
	var l List
	low := bytes.Clone(l.rowName(7))
	high := bytes.Clone(l.rowName(8))
	for series, moving := range []*[]byte{&low, &high, &low, &high} {
		for range 70_000 {
			m := rowNameBetween(low, high)
			ordered := bytes.Compare(low, m) < 0 && bytes.Compare(m, high) < 0
			if !ordered || m[len(m)-1] == 0 || len(m) > wholeNameLen+8*(series+1) {
				t.Fatalf("between %x and %x: %x", low, high, m)
			}
			*moving = m
		}
	}
}

// A write to a collection above 1 KiB logs only its own element.
func TestPackingLimits(t *testing.T) {
	const uuidBytes, jobBytes = 36, 200
	for name, c := range growables() {
		for size, n := range map[int]int{uuidBytes: maxPackedElements, jobBytes: 8} {
			s := newState(t, 1)
			add := func(i int) error { return c.add(fmt.Appendf(nil, "%0*d", size, i)) }
			s.edit(c, n-1, add)
			cost := s.cost(c, func() error { return add(n) })
			if cost.Bytes > 1500 {
				t.Errorf("%s: element %d of %d bytes costs %+v", name, n, size, cost)
			}
			s.finish()
		}
	}
}
