package collection

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// The rank row of a long member has only a prefix of it. Longer members with the same score and
// prefix are tied, and labels keep their rows in order; see the package documentation.

// tiedKeyBytes is the length of the part of their keys that tied members share.
const tiedKeyBytes = 8 + layout.LabeledPrefix

// labelStep is the distance of the labels of members that are added in order.
const labelStep = 1 << 32

var errNoLabel = fmt.Errorf("run of members with the same score and first %d bytes: %w for another "+
	"one at this place; rebuild the sorted set with ZRANGESTORE key key 0 -1",
	layout.LabeledPrefix, kv.ErrTooLarge)

// mayBeTied reports whether a member of the given length, or one tied with it, may have a label.
func (z *ZSet) mayBeTied(length int) bool {
	return length > layout.LabeledPrefix && z.MayHaveLongMembers()
}

// tiedGap is the place between two tied members.
type tiedGap struct {
	shared []byte // the start of their keys
	// The rest of their keys. Each is nil if there is no such member.
	below, above []byte
}

// key returns the key of a rank row with the given rest.
func (g *tiedGap) key(rest []byte) []byte { return slices.Concat(g.shared, rest) }

// from returns the first key in the gap.
func (g *tiedGap) from() []byte { return append(g.key(g.below), 0) }

// to returns the first key after the gap.
func (g *tiedGap) to() []byte {
	if g.above == nil {
		return prefixUpperBound(g.shared)
	}
	return g.key(g.above)
}

// contains reports whether a key with the given rest is in the gap.
func (g *tiedGap) contains(rest []byte) bool {
	return bytes.Compare(rest, g.below) > 0 && (g.above == nil || bytes.Compare(rest, g.above) < 0)
}

// findGap returns the gap before the first tied member that is not less than that of e. It bisects
// the keys, and reads one member for each step.
func (z *ZSet) findGap(e ScoredMember) (tiedGap, error) {
	g := tiedGap{shared: BoundBefore(e.Score, e.Member[:layout.LabeledPrefix]).at}
	for middle := g.from(); ; {
		row, err := z.firstRankRow(middle, g.to(), false)
		if row.name == nil && err == nil {
			row, err = z.firstRankRow(g.from(), middle, true)
		}
		if row.name == nil || err != nil {
			return g, err
		}
		if err := z.withIndexedMember(row, func(member []byte) {
			if rest := row.name[1+tiedKeyBytes:]; bytes.Compare(member, e.Member) < 0 {
				g.below = rest
			} else {
				g.above = rest
			}
		}); err != nil {
			return g, err
		}
		middle = g.from()
		if rest := labelBetween(g.below, g.above, math.MaxUint64); g.contains(rest) {
			middle = g.key(rest)
		}
	}
}

// firstRankRow returns a copy of the first row of a scan. Its name is nil if there is none.
func (z *ZSet) firstRankRow(from, to []byte, reverse bool) (r indexRow, err error) {
	it := z.scanKeys(from, to, reverse)
	if it.Next() {
		r = indexRow{bytes.Clone(it.Name()), bytes.Clone(it.Value())}
	}
	return r, it.Close()
}

// newLabel returns the label for an element that has no rank row, or nil if it needs none. name is
// that of its element row.
func (z *ZSet) newLabel(name []byte, e ScoredMember) (label []byte, err error) {
	if !z.mayBeTied(len(e.Member)) {
		return nil, nil
	}
	g, err := z.findGap(e)
	for taken := true; taken && err == nil; {
		rest := e.Member[layout.LabeledPrefix:]
		if label = nil; isLong(e.Member) || !g.contains(rest) {
			// The hash keeps the label apart from those of removed members.
			label = labelBetween(g.below, g.above, labelStep)
			label = binary.BigEndian.AppendUint64(label, xxhash.Sum64(name))
			if rest = label; len(label) > layout.MaxLabelBytes || !g.contains(label) {
				return nil, errNoLabel
			}
		}
		if taken = z.hasRemoved(); taken {
			taken, err = z.isTaken(rankRow(nil, name, e, label))
			g.below = rest
		}
	}
	return label, err
}

// labelBetween returns a string that sorts between below and above, whatever follows it. It reads
// them as 8-byte numbers, and an empty bound is open. The result lies in the middle, but at most
// step from a bound if the other one is open. It is wrong if above is below followed by zeros.
func labelBetween(below, above []byte, step uint64) (label []byte) {
	for {
		low, high := uint64(0), uint64(math.MaxUint64)
		hasLow, hasHigh := len(below) > 0, len(above) > 0
		if hasLow {
			low, below = cutNumber(below)
		}
		if hasHigh {
			high, above = cutNumber(above)
		}
		switch half := (high - low) / 2; {
		case half == 0:
			label = binary.BigEndian.AppendUint64(label, low)
			if low < high {
				above = nil
			}
		case hasLow == hasHigh:
			return binary.BigEndian.AppendUint64(label, low+half)
		case hasLow:
			return binary.BigEndian.AppendUint64(label, low+min(half, step))
		default:
			return binary.BigEndian.AppendUint64(label, high-min(half, step))
		}
	}
}

// cutNumber decodes the first 8 bytes of b, which it pads with zeros.
func cutNumber(b []byte) (v uint64, rest []byte) {
	var padded [8]byte
	n := copy(padded[:], b)
	return binary.BigEndian.Uint64(padded[:]), b[n:]
}

// toKeys replaces each bound among tied members with the key that divides the rank rows there.
func (z *ZSet) toKeys(bounds ...*Bound) error {
	for _, b := range bounds {
		if z.id == 0 || b.isKey || !z.mayBeTied(len(b.at)-8) {
			continue
		}
		g, err := z.findGap(ScoredMember{b.at[8:], decodeScore(b.at)})
		if err != nil {
			return err
		}
		*b = Bound{at: g.from(), isKey: true}
	}
	return nil
}
