package collection

import (
	"bytes"
	"cmp"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

func (z *ZSet) needsIndex() bool { return z.id != 0 && z.n > layout.MaxUncounted }

func (z *ZSet) scanKeys(from, to []byte, reverse bool) *kv.RowIterator {
	return z.scanWithin(layout.NameRank, from, to, z.lowest, prefixUpperBound(z.highest), reverse)
}

// Count returns the number of elements between two bounds.
func (z *ZSet) Count(from, to Bound) (n int, err error) {
	if err := z.toKeys(&from, &to); err != nil {
		return 0, err
	}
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

// Rank returns the index of e, which must exist, counted from the end if reverse is set.
func (z *ZSet) Rank(e ScoredMember, reverse bool) (int, error) {
	if z.index.active {
		name, err := z.rankRowName(z.memberRowName(layout.NameScore, e.Member), e)
		if err != nil {
			return 0, err
		}
		key := name[1:]
		r, err := z.index.findKey(key)
		if err != nil {
			return 0, err
		}
		if !r.needsScan() {
			rank, err := z.index.rankIn(r, key)
			if reverse {
				rank = z.n - 1 - rank
			}
			return rank, err
		}
	}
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
	// A walk would read each long member that it skips.
	if z.id != 0 && (offset > maxSkippedRows || (offset > 0 && z.MayHaveLongMembers())) {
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
		to.isKey = true
		to.at, err = z.index.keyAt(z.n - passed - offset)
	default:
		from.isKey = true
		from.at, err = z.index.keyAt(passed + offset)
	}
	return from, to, err
}

// RemoveRanks removes the n elements from the given index on.
func (z *ZSet) RemoveRanks(rank, n int) error {
	if z.removeAll(n, &z.index) {
		return nil
	}
	low, high := rank == 0, rank+n == z.n
	if z.removesAsRange(n) {
		return z.removeRanksAsRange(rank, n)
	}
	if err := z.txn.ReserveRows(RowsPerMember * n); err != nil || n == 0 {
		return err
	}
	cut := make([]ScoredMember, 0, n)
	var budget removalBudget
	err := z.EachFromRank(rank, false, func(e ScoredMember) bool {
		cut = append(cut, ScoredMember{bytes.Clone(e.Member), e.Score})
		budget.add(e.Member)
		return len(cut) < n && !budget.exhausted()
	})
	if err == nil && len(cut) < n && budget.exhausted() {
		err = z.removeUnread(rank+len(cut), n-len(cut))
	}
	if err != nil {
		return err
	}
	return z.RemoveConsecutive(cut, low, high)
}

// removeUnread removes n elements from the given index on, by the names of their rows. It neither
// reads nor logs their members.
func (z *ZSet) removeUnread(rank, n int) error {
	first, err := z.index.keyAt(rank)
	if err != nil {
		return err
	}
	z.changed = true
	it := z.scanKeys(first, nil, false)
	for ; n > 0 && err == nil && it.Next(); n-- {
		z.name = appendElementName(z.name[:0], it.Name(), it.Value())
		err = cmp.Or(z.index.update(it.Name(), -1), z.deleteRow(it.Name()), z.deleteRow(z.name))
		z.n--
	}
	return cmp.Or(err, it.Close())
}

func (z *ZSet) removeRanksAsRange(rank, n int) error {
	first, err1 := z.index.keyAt(rank)
	last, err2 := z.index.keyAt(rank + n - 1)
	if err := cmp.Or(err1, err2, z.index.subtract(rank, n)); err != nil {
		return err
	}
	if rank == 0 {
		z.lowest = z.boundAt(last, z.lowest)
	} else if rank+n == z.n {
		z.highest = z.boundAt(first, z.highest)
	}
	return z.removeRange(layout.NameRank, first, last, n)
}

// RemoveBetween removes the elements between two bounds, and returns their number.
func (z *ZSet) RemoveBetween(from, to Bound) (int, error) {
	if err := z.toKeys(&from, &to); err != nil {
		return 0, err
	}
	var cut []ScoredMember
	var budget removalBudget
	few := true
	if err := z.EachBetween(from, to, false, func(e ScoredMember) bool {
		cut = append(cut, ScoredMember{bytes.Clone(e.Member), e.Score})
		budget.add(e.Member)
		few = len(cut) <= z.txn.MaxDeletedElements() && !budget.exhausted()
		return few
	}); err != nil {
		return 0, err
	}
	if few {
		low := bytes.Compare(from.at, z.lowest) <= 0
		top := prefixUpperBound(z.highest)
		return len(cut), z.RemoveConsecutive(cut, low, top != nil && bytes.Compare(to.at, top) >= 0)
	}
	rank, err1 := z.Count(Start, from)
	n, err2 := z.Count(from, to)
	if err := cmp.Or(err1, err2); err != nil {
		return 0, err
	}
	return n, z.RemoveRanks(rank, n)
}
