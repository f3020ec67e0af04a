package collection

import (
	"bytes"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

func (z *ZSet) needsIndex() bool { return z.id != 0 && z.n > layout.MaxUncounted }

func (z *ZSet) scanKeys(from, to []byte, reverse bool) *kv.RowIterator {
	return z.scanWithin(layout.NameRank, from, to, z.lowest, prefixUpperBound(z.highest), reverse)
}

// Count returns the number of elements between two bounds.
func (z *ZSet) Count(from, to Bound) (n int, err error) {
	if z.id == 0 || bytes.Compare(from.at, to.at) >= 0 {
		err = z.EachBetween(from, to, false, func(ScoredMember) bool { n++; return true })
		return n, err
	}
	// A bound beyond all elements needs no search.
	if bytes.Compare(from.at, z.lowest) <= 0 {
		from.at = nil
	}
	if top := prefixUpperBound(z.highest); top != nil && bytes.Compare(to.at, top) >= 0 {
		to.at = nil
	}
	return z.index.count(from.at, to.at)
}

// Rank returns the index of e, counted from the end if reverse is set.
func (z *ZSet) Rank(e ScoredMember, reverse bool) (int, error) {
	if reverse {
		return z.Count(BoundAfter(e.Score, e.Member), End)
	}
	return z.Count(Start, BoundBefore(e.Score, e.Member))
}

// EachFromRank calls fn for the elements starting at index from, until it returns false. If reverse
// is set, it counts from the end.
func (z *ZSet) EachFromRank(from int, reverse bool, fn func(ScoredMember) bool) error {
	count := walkCount{left: max(z.n-from, 0)}
	err := z.EachFromOffset(Start, End, from, reverse, func(e ScoredMember) bool { return count.step(fn(e)) })
	return z.checkWalkCount(count, err)
}

// EachFromOffset is like EachBetween, but skips the first offset elements.
func (z *ZSet) EachFromOffset(from, to Bound, offset int, reverse bool, fn func(ScoredMember) bool) error {
	if z.id != 0 && offset > maxSkippedRows {
		last, err := z.index.findRank(z.n)
		if err != nil {
			return err
		}
		if !last.needsScan() { // otherwise finding the rank of a bound may cost more than skipping
			if from, to, err = z.skip(from, to, offset, reverse); err != nil {
				return err
			}
			offset = 0
		}
	}
	return z.EachBetween(from, to, reverse, func(e ScoredMember) bool {
		offset--
		return offset >= 0 || fn(e)
	})
}

// skip moves the bound at which a walk starts past offset elements.
func (z *ZSet) skip(from, to Bound, offset int, reverse bool) (Bound, Bound, error) {
	outside := [2]Bound{Start, from}
	if reverse {
		outside = [2]Bound{to, End}
	}
	passed, err := z.Count(outside[0], outside[1])
	switch {
	case err != nil || offset >= z.n-passed:
		from = to
	case reverse:
		to.at, err = z.index.keyAt(z.n - passed - offset)
	default:
		from.at, err = z.index.keyAt(passed + offset)
	}
	return from, to, err
}
