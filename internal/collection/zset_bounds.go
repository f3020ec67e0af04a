package collection

import (
	"bytes"
	"cmp"
	"slices"

	"repld/internal/kv"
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

// renewOuterBounds only widens them, because a salvage may write rows that were within the former
// ones. The next pop makes them tight again.
func (z *ZSet) renewOuterBounds() error {
	first, err1 := firstKey(z.scanKeys(nil, nil, false))
	last, err2 := firstKey(z.scanKeys(nil, nil, true))
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if first == nil || last == nil {
		return z.countMismatchError()
	}
	lowest := blurBound(z.lowest, first, 0, scoreBytes)
	highest := blurBound(z.highest, last, 0xff, max(len(z.highest), boundBytes))
	z.changed = !bytes.Equal(lowest, z.lowest) || !bytes.Equal(highest, z.highest)
	z.lowest, z.highest = lowest, highest
	return nil
}

// blurBound keeps only what a bound shares with a live key, and fills that up to size.
func blurBound(bound, live []byte, fill byte, size int) []byte {
	same := commonPrefix(bound, live)
	if same == len(bound) {
		return bound
	}
	return slices.Concat(bound[:same], bytes.Repeat([]byte{fill}, max(size-same, 0)))
}

func commonPrefix(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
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
	for _, step := range slices.Backward(x.path) {
		if e := step.entry; e.from > 0 { // the first entry of a node has the bound of its parent
			e.bound = first[:commonPrefix(first, r.from)+1]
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
