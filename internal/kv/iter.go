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
	if b.rows, err = r.openSource(rowRange{from: lower, to: upper, reverse: o.Reverse}); err != nil {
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
	for b.rows.next() {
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

// overlayEntry is a change of a key that supersedes its value in Pebble.
type overlayEntry struct {
	key     []byte
	entry   Entry
	deleted bool
}

// mergeIter merges overlay entries with the keys in Pebble. The entries are sorted in iteration
// order.
type mergeIter struct {
	cost    *Cost
	base    *baseIter // includes expired keys, which the overlay may renew; nil after a Clear
	overlay []overlayEntry
	cmp     func(a, b []byte) int
	now     int64
	large   largeValueReader
	err     error
	primed  bool
	more    bool // base is positioned on a key that was not returned yet
	key     []byte
	entry   Entry
}

// Next implements Iterator.
func (m *mergeIter) Next() bool {
	for m.err == nil && m.advance() {
		m.cost.add(m.key, m.entry.Value)
		if !m.entry.Expired(m.now) {
			m.err = m.large.resolve(&m.entry)
			return m.err == nil
		}
	}
	return false
}

// advance takes the next key from either source. If both have it, the overlay wins.
func (m *mergeIter) advance() bool {
	for {
		if !m.primed && m.base != nil {
			m.more = m.base.Next()
		}
		m.primed = true
		if m.base != nil && m.base.err != nil {
			return false
		}
		if len(m.overlay) == 0 && !m.more {
			return false
		}
		if len(m.overlay) == 0 || m.more && m.cmp(m.base.Key(), m.overlay[0].key) < 0 {
			m.key, m.entry = m.base.Key(), m.base.Entry()
			m.primed = false // advance base on the next call, so that key and entry stay valid
			return true
		}
		s := m.overlay[0]
		m.overlay = m.overlay[1:]
		if m.more && bytes.Equal(m.base.Key(), s.key) {
			m.primed = false
		}
		if !s.deleted {
			m.key, m.entry = s.key, s.entry
			return true
		}
	}
}

// Key implements Iterator.
func (m *mergeIter) Key() []byte { return m.key }

// Entry implements Iterator.
func (m *mergeIter) Entry() Entry { return m.entry }

// Err implements Iterator.
func (m *mergeIter) Err() error {
	if m.err != nil || m.base == nil {
		return m.err
	}
	return m.base.Err()
}

// Close implements Iterator.
func (m *mergeIter) Close() error {
	if m.base == nil {
		return nil
	}
	return m.base.Close()
}
