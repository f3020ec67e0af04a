package collection

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"repld/internal/kv"
)

// renewAll renews all bounds in small records, and calls between after each.
func renewAll(s *state, between func()) {
	for cursor, done := []byte(nil), false; !done; done = cursor == nil {
		s.write(func(x *kv.Txn) (err error) {
			cursor, _, err = RenewBounds(x, key, cursor, 3)
			return err
		})
		between()
	}
}

func trimFill(bound []byte, fill byte) []byte {
	for bytes.HasSuffix(bound, []byte{fill}) {
		bound = bound[:len(bound)-1]
	}
	return bound
}

// staleBounds counts the bounds that begin no element.
func (m *zsetModel) staleBounds(s *state) (stale int) {
	s.edit(m, len(m.want), func(rank int) error {
		r, err := m.index.findRank(rank)
		var bound []byte
		switch rank {
		case 0:
			bound = trimFill(m.lowest, 0)
		case len(m.want) - 1:
			bound = trimFill(m.highest, 0xff)
		case r.rank:
			bound = r.from
		}
		if !bytes.HasPrefix(m.keyPrefix(m.want[rank]), bound) {
			stale++
		}
		return err
	})
	return stale
}

func TestRenewBoundsForgetsRemovedMembers(t *testing.T) {
	s := newState(t, 1)
	m := &zsetModel{prefix: strings.Repeat("p", 80), score: func(s *state) float64 { return float64(s.IntN(2)) }}
	s.write((*kv.Txn).RaiseFormat)
	s.edit(m, 5000, func(int) error { return m.grow(s) })
	renewAll(s, func() {
		s.edit(m, 40, func(int) error { return errors.Join(m.grow(s), m.shrink(s), m.shrink(s), m.compare(s)) })
	})
	s.edit(m, 3000, func(int) error {
		at := s.IntN(len(m.want))
		defer func() { m.want = slices.Delete(m.want, at, at+1) }()
		return m.Remove(m.want[at])
	})
	before := m.staleBounds(s)
	renewAll(s, func() {})
	if after := m.staleBounds(s); before < 3 || after > 0 {
		t.Errorf("%d of %d stale bounds are left", after, before)
	}
	s.edit(m, 200, func(int) error { return errors.Join(m.grow(s), m.compare(s)) })
	s.finish()
}

// A salvage writes rows that were within the bounds before they were renewed.
func TestRenewBoundsOnlyWidensTheOuterOnes(t *testing.T) {
	s := newState(t, 1)
	m := &zsetModel{score: func(s *state) float64 { return float64(s.IntN(400) - 200) }}
	s.write((*kv.Txn).RaiseFormat)
	s.edit(m, 500, func(int) error { return m.grow(s) })
	for range 100 {
		s.edit(m, 4, func(int) error { return errors.Join(m.grow(s), m.shrink(s), m.compare(s)) })
		lowest, highest := bytes.Clone(m.lowest), bytes.Clone(m.highest)
		renewAll(s, func() {})
		if m.staleBounds(s) > 0 || bytes.Compare(m.lowest, lowest) > 0 || bytes.Compare(m.highest, highest) < 0 {
			t.Fatalf("%x to %x became %x to %x", lowest, highest, m.lowest, m.highest)
		}
	}
	s.finish()
}
