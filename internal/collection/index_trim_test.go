package collection

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"repld/internal/kv"
	"repld/test/support/testenv"
)

// listWithGap returns a list of n-1 elements whose index has long dense ranges.
func listWithGap(s *state, n int) *listModel {
	m := new(listModel)
	s.write((*kv.Txn).RaiseFormat)
	s.edit(m, n, func(i int) error {
		m.want = append(m.want, formatInt(i))
		return m.Push(formatInt(i), false)
	})
	s.edit(m, 1, func(int) error {
		i, at, ok := m.pick(s)
		for !ok {
			i, at, ok = m.pick(s)
		}
		m.want = slices.Delete(m.want, i, i+1)
		return m.Remove([]ListPos{at})
	})
	return m
}

// changeAndVerify makes random changes, one in each record, and checks the index after each.
func (m *listModel) changeAndVerify(s *state, changes int) {
	s.Helper()
	for i := range changes {
		change := []func(*state) error{m.shrink, m.shrink, m.grow}[s.IntN(3)]
		s.edit(m, 1, func(int) error { return errors.Join(change(s), m.compare(s)) })
		if found := s.inconsistencies(); len(found) > 0 {
			s.Fatalf("change %d: %v", i, found)
		}
	}
}

// requireNormalRanges fails on a range that is empty, or short but marked as dense.
func (m *listModel) requireNormalRanges(s *state) {
	s.edit(m, m.Len(), func(rank int) error {
		if _, err := m.index.findRank(rank); err != nil || !m.index.active {
			return err
		}
		leaf := m.index.path[len(m.index.path)-1].node
		for e := (indexEntry{}); leaf.read(&e, e.to); {
			if e.count == 0 || (e.ref == denseRange && e.count < maxRangeRows) {
				s.Fatalf("rank %d is beside a range of %d rows with ref %d", rank, e.count, e.ref)
			}
		}
		return nil
	})
}

// Trims end within a few rows of the bound of a range, at either end of the list.
func TestTrimKeepsIndexValid(t *testing.T) {
	for seed := range uint64(testenv.Size(8, 200)) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			s := newStateWith(t, seed, kv.Options{MaxDeletedElements: 16})
			m := listWithGap(s, 1200)
			for m.Len() > 300 {
				s.edit(m, 1, func(int) error {
					from, to, left := 0, m.Len()-1, 1+s.IntN(3)
					r, err := m.index.findRank(0)
					if s.IntN(2) == 0 {
						from = min(max(1, r.count-left), m.Len()-200)
					} else {
						r, err = m.index.findRank(to)
						to = max(min(to-1, r.rank+left-1), 200)
					}
					m.want = m.want[from : to+1]
					return errors.Join(err, m.Trim(from, to))
				})
				m.requireNormalRanges(s)
				m.changeAndVerify(s, 4)
			}
			m.requireNormalRanges(s)
			s.finish()
		})
	}
}

// Releases up to 0.4.0 keep the mark of a dense range that a trim has made short, and split a range
// of one row into an empty one and that row.
func TestIndexOfEarlierTrims(t *testing.T) {
	for name, rewrite := range map[string]func(x *countIndex, first indexEntry, key, next []byte) []indexEntry{
		"short dense range": func(_ *countIndex, first indexEntry, _, next []byte) []indexEntry {
			return []indexEntry{{count: 1, ref: denseRange}, rangeEntry(next, first.count-1, false)}
		},
		"empty range": func(_ *countIndex, first indexEntry, key, _ []byte) []indexEntry {
			return []indexEntry{{}, rangeEntry(key, first.count, first.isDense())}
		},
		"empty node without a parent": func(x *countIndex, first indexEntry, _, _ []byte) []indexEntry {
			orphan := new(indexNode)
			orphan.replace(0, 0, indexEntry{})
			x.addNode(orphan, nil)
			return []indexEntry{first}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newState(t, 1)
			m := listWithGap(s, 200)
			s.edit(m, 1, func(int) error {
				x := &m.index
				key, next := must[[]byte](t)(x.keyAt(0)), must[[]byte](t)(x.keyAt(1))
				_, err := x.findRank(0)
				first := x.path[0].entry
				first.bound = bytes.Clone(first.bound)
				x.path[0].node.replace(first.from, first.to, rewrite(x, first, key, next)...)
				m.changed = true
				return err
			})
			if found := s.inconsistencies(); len(found) > 0 {
				t.Fatal(found)
			}
			m.changeAndVerify(s, 40)
			s.finish()
		})
	}
}
