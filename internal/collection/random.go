package collection

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"

	"repld/internal/kv/layout"
)

const (
	// windowRows is the mean number of rows in a window of randomRow. One window in 10,000 has more
	// than windowSlots.
	windowRows  = 8
	windowSlots = 20
	// RandomCost is the number of elements that a walk visits in about the time of one random pick.
	RandomCost = 48
)

// randomRow picks a field or member by rejection sampling, which needs no index. It chooses a
// random window of the hash space and a random slot, and tries again if the window has no row for
// that slot. Each row is equally likely to be in the window, and then has exactly one slot.
//
// Rows whose value fails keep are rejected too; keep may be nil. If ok is false, a walk is cheaper
// than further tries.
func (h *head) randomRow(r *rand.Rand, kind byte, keep func(value []byte) bool) (member, value []byte, ok bool, err error) {
	// A window could hold any number of removed rows.
	if h.id == 0 || h.n <= RandomCost || h.hasRemoved() {
		return nil, nil, false, nil
	}
	const hashes = 1 << 32
	width, slots := max(hashes*windowRows/int64(h.n), 1), windowSlots
	sawEmpty := false
	for range h.n / windowRows {
		// Windows overlap the ends of the hash space, so that as many cover each hash.
		start := r.Int64N(hashes+width-1) - (width - 1)
		from, to := binary.BigEndian.AppendUint32([]byte{kind}, uint32(max(start, 0))), []byte{kind + 1}
		if start+width < hashes {
			to = binary.BigEndian.AppendUint32([]byte{kind}, uint32(start+width))
		}
		slot, rows := r.IntN(slots), 0
		it := h.rows.ScanRows(h.id, from, to, false)
		for ; it.Next(); rows++ {
			if rows == slot {
				member, value = splitMemberRow(it.Name(), it.Value())
				member, value = bytes.Clone(member), bytes.Clone(value)
			}
		}
		switch err := it.Close(); {
		case err != nil:
			return nil, nil, false, err
		case rows == 0:
			sawEmpty = true
		case rows > slots, sawEmpty && slots == windowSlots:
			// The hashes are uneven, as after removals in the order of a scan. This window only
			// serves to estimate how many slots the occupied part needs.
			slots = windowSlots + 2*rows
		case slot < rows && (keep == nil || keep(value)):
			return member, value, true, nil
		}
	}
	return nil, nil, false, nil
}

// Random returns a copy of a random member. The set must not be empty.
func (s *Set) Random(r *rand.Rand) ([]byte, error) {
	member, _, ok, err := s.randomRow(r, layout.NameMember, nil)
	if !ok && err == nil {
		at := r.IntN(s.n)
		err = s.Each(func(m []byte) bool {
			if at--; at < 0 {
				member = bytes.Clone(m)
			}
			return at >= 0
		})
	}
	return member, err
}

// Random returns a copy of a random field and its value. live is the result of LiveLen, and must be
// positive.
func (h *Hash) Random(r *rand.Rand, live int) (field, value []byte, err error) {
	field, row, ok, err := h.randomRow(r, layout.NameField, func(row []byte) bool {
		expireAt, _ := cutExpiry(row)
		return !h.expired(expireAt)
	})
	if ok {
		_, value = cutExpiry(row)
	} else if err == nil {
		at := r.IntN(live)
		err = h.Each(func(f, v []byte) bool {
			if at--; at < 0 {
				field, value = bytes.Clone(f), bytes.Clone(v)
			}
			return at >= 0
		})
		if err == nil && at >= 0 { // fewer fields are live than were counted
			err = h.countMismatchError()
		}
	}
	return field, value, err
}

// Random returns a copy of a random element. The sorted set must not be empty.
func (z *ZSet) Random(r *rand.Rand) (picked ScoredMember, err error) {
	member, score, ok, err := z.randomRow(r, layout.NameScore, nil)
	if ok {
		picked = ScoredMember{member, math.Float64frombits(binary.BigEndian.Uint64(score))}
	} else if err == nil {
		err = z.EachFromRank(r.IntN(z.n), false, func(e ScoredMember) bool {
			picked = ScoredMember{bytes.Clone(e.Member), e.Score}
			return false
		})
	}
	return picked, err
}
