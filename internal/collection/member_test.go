package collection

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/test/support/testenv"
)

// longMember returns a member that differs from the others only at its end.
func longMember(end any) []byte {
	return fmt.Append(bytes.Repeat([]byte{'x'}, layout.MaxShortMember), end)
}

func newLatestState(t *testing.T, seed uint64, o kv.Options) *state {
	s := newStateWith(t, seed, o)
	s.write((*kv.Txn).RaiseFormat)
	return s
}

func sameElement(a, b ScoredMember) bool {
	return a.Score == b.Score && bytes.Equal(a.Member, b.Member)
}

// tiedMembers has long members with the same start, and the short ones that sort next to them.
type tiedMembers struct {
	returningMembers
	names int
}

func (m *tiedMembers) pick(s *state) ScoredMember {
	n := s.IntN(m.names)
	member, start := longMember(n), longMember("")
	switch prefix := start[:layout.LabeledPrefix]; {
	case n < 3:
		member = start[:len(prefix)-1+n]
	case n < 6:
		member = append(prefix, make([]byte, n-2)...)
	case n < 9:
		member = append(start, make([]byte, n-6)...)
	case n%4 == 0:
		member = append(prefix, byte(n*37), byte(n))
	case n%4 == 1:
		member[len(prefix)] = byte(n * 37)
	}
	return ScoredMember{member, float64(s.IntN(4) / 3)}
}

func (m *tiedMembers) check(s *state) error {
	rank := 0
	err := m.All(func(e ScoredMember) bool {
		if !sameElement(e, m.want[rank]) {
			s.Fatalf("wrong element at rank %d of %d", rank, len(m.want))
		}
		rank++
		return true
	})
	bound := m.pick(s)
	want := sort.Search(len(m.want), func(i int) bool { return !m.want[i].less(bound) })
	got := must[int](s.T)(m.Count(Start, BoundBefore(bound.Score, bound.Member)))
	if got != want || rank != len(m.want) {
		s.Fatalf("%d of %d elements precede a bound, want %d of %d", got, rank, want, len(m.want))
	}
	return cmp.Or(err, m.compare(s))
}

// R33: order, ranks and removed ranges do not depend on the length of the members.
func TestLongMembersKeepTheirOrder(t *testing.T) {
	for seed, names := range testenv.Size([]int{30}, []int{12, 30, 300}) {
		s := newLatestState(t, uint64(seed), kv.Options{MaxDeletedElements: 4})
		m := &tiedMembers{names: names}
		for record := range 40 {
			s.edit(m, 5+names/25, func(int) error {
				switch n := s.IntN(20); {
				case m.Len() < 3 || n < 17:
					return m.put(s, m.pick(s))
				case n == 17 && m.Len() > names*2/5:
					return m.cut(s)
				}
				return m.shrink(s)
			})
			s.sweep(s.IntN(4))
			if record%10 == 9 {
				if found := s.inconsistencies(); len(found) > 0 {
					t.Fatalf("record %d: %v", record, found)
				}
				s.write(func(x *kv.Txn) error { return Repair(x, key) })
			}
			s.edit(m, 1, func(int) error { return m.check(s) })
		}
		for s.sweep(100) {
		}
		s.finish()
	}
}

func TestRowNamesOfLongMembersAreShort(t *testing.T) {
	s := newLatestState(t, 1, kv.Options{})
	var z ZSet
	s.edit(&z, 40, func(i int) error { return z.Set(ScoredMember{longMember(i), 0}, 0, false) })
	s.write(func(x *kv.Txn) error {
		return eachStoredRow(x, z.id, func(name, _ []byte) error {
			if len(name) > layout.LabeledPrefix+40 {
				t.Errorf("row %02x has a name of %d bytes", name[0], len(name))
			}
			return nil
		})
	})
	s.finish()
}

// A member that spells the row of a removed one does not bring it back.
func TestMemberThatEqualsALabel(t *testing.T) {
	s := newLatestState(t, 1, kv.Options{MaxDeletedElements: 1})
	var z ZSet
	s.edit(&z, 3, func(i int) error { return z.Set(ScoredMember{longMember(i), 0}, 0, false) })
	s.edit(&z, 1, func(int) error {
		spelled := must[[]byte](t)(z.index.keyAt(2))[8:]
		return cmp.Or(z.RemoveRanks(1, 2), z.Set(ScoredMember{spelled, 0}, 0, false))
	})
	s.finish()
}

func TestLabelsStayShort(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for name, tc := range map[string]struct {
		place    func(n int) int
		maxBytes int
	}{
		"ascending":       {func(n int) int { return n }, 8},
		"descending":      {func(int) int { return 0 }, 8},
		"random":          {func(n int) int { return rng.IntN(n + 1) }, 16},
		"before the last": {func(n int) int { return max(n-1, 0) }, 16},
		"after the first": {func(n int) int { return min(n, 1) }, 24},
		"in the middle":   {func(n int) int { return n / 2 }, layout.MaxLabelBytes / 4},
	} {
		keys := [][]byte{nil, nil}
		for n := range 3000 {
			at := tc.place(n)
			below, above := keys[at], keys[at+1]
			label, digest := labelBetween(below, above, labelStep), sha256.Sum256(formatInt(n))
			k := slices.Concat(label, digest[:8])
			ordered := bytes.Compare(below, k) < 0 && (above == nil || bytes.Compare(k, above) < 0)
			if !ordered || len(label) > tc.maxBytes {
				t.Fatalf("%s: label %x between %x and %x", name, label, below, above)
			}
			keys = slices.Insert(keys, at+1, k)
		}
	}
}

func TestLongFieldsDifferFromTheirDigestsAndExpire(t *testing.T) {
	s := newLatestState(t, 1, kv.Options{})
	want := map[string]string{}
	var h Hash
	s.edit(&h, 20, func(i int) error {
		field, expireAt := longMember(i/2), t0.UnixMilli()+1
		if digest := sha256.Sum256(field); i%2 == 1 {
			field = digest[:]
		}
		if i%3 == 0 {
			want[string(field)] = fmt.Sprint(i)
			expireAt += time.Hour.Milliseconds()
		}
		_, err := h.SetWithExpiry(field, formatInt(i), expireAt)
		return err
	})
	s.now = t0.Add(time.Second)
	var cursor FieldCursor
	for removed := 1; removed > 0; {
		s.write(func(x *kv.Txn) (err error) {
			removed, err = RemoveExpiredFields(x, kv.ExpiringHash{Key: key}, &cursor, 3)
			return err
		})
	}
	got := map[string]string{}
	s.edit(&h, 1, func(int) error {
		return h.Each(func(f, v []byte) bool { got[string(f)] = string(v); return true })
	})
	if !maps.Equal(got, want) || h.Len() != len(want) {
		t.Errorf("%d fields are visible and %d stored, want %d", len(got), h.Len(), len(want))
	}
	s.finish()
}

// A record names the long members that it removes, or its readers refuse to guess. It stays small.
func TestLogOfRemovedLongMembers(t *testing.T) {
	s := newLatestState(t, 1, kv.Options{})
	var all []ScoredMember
	var z ZSet
	s.edit(&z, 10, func(i int) error {
		all = append(all, ScoredMember{bytes.Repeat(formatInt(i), layout.MaxNotedBytes/8), 0})
		return z.Set(all[i], 0, false)
	})
	for name, tc := range map[string]struct {
		remove func() error
		want   error
	}{
		"one":     {func() error { return z.RemoveRanks(3, 1) }, nil},
		"by name": {func() error { return z.RemoveConsecutive(all[:9], true, false) }, ErrUnnamedMember},
		"by rank": {func() error { return z.RemoveRanks(0, 9) }, ErrUnnamedMember},
	} {
		x := s.seq.Begin(t0)
		e, ok := entry(t, x)
		if err := cmp.Or(z.Open(x, key, e, ok), tc.remove(), z.Save()); err != nil {
			t.Fatal(err)
		}
		var sent []byte
		p := Patch{Send: func(words ...[]byte) bool { sent = bytes.Join(words, []byte{' '}); return true }}
		err := p.SendRecordChange(must[keychange.Record](t)(keychange.Decode(walRecord(x))).Keys[0])
		named := string(sent) == "ZREM key "+string(all[3].Member)
		if !errors.Is(err, tc.want) || named != (err == nil) || x.Size() > layout.MaxNotedBytes {
			t.Errorf("%s: a record of %d bytes gives %.20q, %v", name, x.Size(), sent, err)
		}
		x.Abort()
	}
	s.edit(&z, 1, func(int) error { _, err := z.RemoveBetween(Start, End); return err })
	s.finish()
}

func TestVerifyFindsChangedLongMember(t *testing.T) {
	s := newLatestState(t, 1, kv.Options{})
	var set Set
	s.edit(&set, 1, func(int) error {
		_, err := set.Add(longMember(1))
		return cmp.Or(err, set.setRow(set.name, appendString(nil, longMember(2))))
	})
	if found := fmt.Sprint(s.inconsistencies()); !strings.Contains(found, "1 long members") {
		t.Errorf("verify reports %s", found)
	}
	s.write(func(x *kv.Txn) error { _, err := x.Delete(key); return err })
	s.finish()
}
