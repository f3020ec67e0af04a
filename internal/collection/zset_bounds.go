package collection

import (
	"bytes"
	"cmp"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// RenewBounds replaces each bound of a large sorted set, and of its count index, that is not a
// prefix of a live element. Such a bound has the beginning of a removed member. Any other key is
// left as it is.
//
// It visits up to limit ranges of the index, starting at cursor, which is nil at first. It returns
// their number and the next cursor, or nil at the end. The set may change between two calls.
func RenewBounds(t *kv.Txn, key, cursor []byte, limit int) (next []byte, ranges int, err error) {
	defer recoverBadMeta(key, &err)
	e, ok, err := t.Lookup(key)
	if err != nil || !ok || e.Rows == 0 || e.Type != kv.TypeZSet {
		return nil, 0, err
	}
	z := new(ZSet)
	if err := z.Open(t, key, e, true); err != nil {
		return nil, 0, err
	}
	if cursor == nil {
		err = z.renewOuterBounds()
		cursor = Start.at
	}
	for ; err == nil && cursor != nil && ranges < limit; ranges++ {
		cursor, err = z.index.renewBound(cursor)
	}
	if err != nil {
		return nil, ranges, err
	}
	return cursor, ranges, cmp.Or(z.index.writeNodes(), z.saveWithBounds())
}

func (z *ZSet) renewOuterBounds() error {
	first, err1 := firstKey(z.scanKeys(nil, nil, false))
	last, err2 := firstKey(z.scanKeys(nil, nil, true))
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if first == nil || last == nil {
		return z.countMismatchError()
	}
	if !bytes.HasPrefix(first, z.lowest) || !bytes.HasPrefix(last, z.highest) {
		z.lowest = z.boundAt(first, z.lowest)
		z.highest = z.boundAt(last, z.highest)
		z.changed = true
	}
	return nil
}

// includeAllRows widens the bounds for rows that were written under those before [RenewBounds].
func (z *ZSet) includeAllRows() error {
	for _, reverse := range []bool{false, true} {
		key, err := firstKey(z.scanWithin(layout.NameRank, nil, nil, nil, nil, reverse))
		if err != nil || key == nil {
			return err
		}
		z.widenBounds(append([]byte{layout.NameRank}, key...))
	}
	return z.saveWithBounds()
}

// renewBound raises the bound of the range that contains key, until it is a prefix of the range's
// first row. It returns the bound of the next range, or nil.
func (x *countIndex) renewBound(key []byte) (next []byte, _ error) {
	r, err := x.findKey(key)
	next = bytes.Clone(r.to)
	if err != nil || len(r.from) == 0 {
		return next, err
	}
	first, err := firstKey(x.rows.scanKeys(r.from, r.to, false))
	if err != nil || first == nil || bytes.HasPrefix(first, r.from) {
		return next, err
	}
	same := 0
	for first[same] == r.from[same] {
		same++
	}
	for _, step := range slices.Backward(x.path) {
		if e := step.entry; e.from > 0 { // the first entry of a node has the bound of its parent
			e.bound = first[:same+1]
			step.node.replace(e.from, e.to, e)
			break
		}
	}
	return next, nil
}

// firstKey returns the key of an iterator's first row, or nil, and closes the iterator.
func firstKey(it *kv.RowIterator) (key []byte, _ error) {
	if it.Next() {
		key = bytes.Clone(it.Name()[1:])
	}
	return key, it.Close()
}
