package kv

import (
	"bytes"
	"fmt"

	"repld/internal/kv/layout"
)

// baseIter iterates over the meta rows in Pebble.
type baseIter struct {
	s         *Store
	rows      *pebbleSource // nil if the range is empty
	prefixLen int           // bytes before the user key
	now       int64         // keys expired at this time are skipped; 0 skips none
	renewals  ttlRenewals
	large     largeValueReader
	entry     Entry
	err       error
}

// bounds returns the Pebble bounds for a range of user keys in a keyspace. ok is false if the range
// is empty.
func (o RangeOptions) bounds(s layout.KeyspaceID) (lower, upper []byte, ok bool) {
	lower, upper = layout.AppendKeyRow(nil, s, o.Lower), layout.AppendKeyRow(nil, s, o.Upper)
	if o.Upper == nil {
		upper[len(upper)-1]++ // the next row class or keyspace
	}
	return lower, upper, bytes.Compare(lower, upper) < 0
}

// newBaseIter returns an iterator that keeps the store open until the iterator is closed.
func newBaseIter(r *stateReader, in layout.KeyspaceID, o RangeOptions, now int64) (*baseIter, error) {
	b := &baseIter{s: r.s, prefixLen: len(layout.AppendKeyRow(nil, in, nil)), now: now}
	lower, upper, ok := o.bounds(in)
	if !ok {
		return b, nil
	}
	if err := r.s.acquire(); err != nil {
		return nil, err
	}
	var err error
	if b.rows, err = openSource(r, rowRange{from: lower, to: upper, reverse: o.Reverse}); err != nil {
		r.s.release()
		return nil, err
	}
	b.large = largeValueReader{keysOnly: o.KeysOnly, reader: r, scan: b.scan}
	return b, nil
}

// Next implements Iterator.
func (b *baseIter) Next() bool {
	if b.rows == nil || b.err != nil {
		return false
	}
	for r := b.rows.r; b.rows.next(); {
		if r.mustStop() {
			b.err = r.miss
			return false
		}
		if b.large.keysOnly && !r.readTables { // nothing has touched the value
			r.effort.add(scanEffort, 0)
		} else {
			r.effort.add(scanEffort, len(b.rows.value))
		}
		var err error
		if b.entry, err = layout.DecodeMeta(b.rows.value); err != nil {
			b.err = fmt.Errorf("walk keys at %q: %w", b.Key(), err)
			return false
		}
		if b.now == 0 || !b.renewals.expired(b.Key(), &b.entry, b.now) {
			b.err = b.large.resolve(&b.entry)
			return b.err == nil
		}
	}
	b.err = b.rows.err
	return false
}

// Key implements Iterator.
func (b *baseIter) Key() []byte { return b.rows.it.Key()[b.prefixLen:] }

// Entry implements Iterator.
func (b *baseIter) Entry() Entry { return b.entry }

// Err implements Iterator.
func (b *baseIter) Err() error { return b.err }

// Close implements Iterator.
func (b *baseIter) Close() error {
	if b.rows == nil {
		return nil
	}
	err := b.rows.close()
	b.rows = nil
	b.s.release()
	if b.err != nil {
		return b.err
	}
	return err
}
