package kv

import (
	"bytes"
	"slices"

	"repld/internal/kv/layout"
)

// Iter implements View. Its cost is proportional to the effects in flight. The iterator does not
// see later writes of the Txn, and must be closed before Commit or Abort.
func (t *Txn) Iter(o RangeOptions) (Iterator, error) { return t.iter(o, t.nowMs) }

// iter returns an iterator that skips keys expired at now. If now is 0, it skips none.
func (t *Txn) iter(o RangeOptions, now int64) (Iterator, error) {
	if t.err != nil {
		return nil, t.err
	}
	m := &mergeIter{cmp: bytes.Compare, now: now, cost: t.cost, large: largeValueReader{keysOnly: o.KeysOnly, reader: &t.q.reader, scan: t.ScanRows}}
	if o.Reverse {
		m.cmp = func(a, b []byte) int { return bytes.Compare(b, a) }
	}
	m.overlay = t.overlayEntries(o)
	slices.SortFunc(m.overlay, func(a, b overlayEntry) int { return m.cmp(a.key, b.key) })
	if t.cleared || t.q.overlay.cleared != 0 {
		return m, nil
	}
	if err := t.q.s.drainBuffer(); err != nil {
		return nil, t.fail(err)
	}
	base, err := newBaseIter(&t.q.reader, t.keyspace, o, 0)
	if err != nil {
		return nil, t.fail(err)
	}
	base.large.scan = nil // mergeIter resolves large strings after merging
	m.base = base
	return m, nil
}

// overlayEntries returns the keys in a range of the selected database that this record or a record
// in flight has changed.
func (t *Txn) overlayEntries(o RangeOptions) []overlayEntry {
	var list []overlayEntry
	for i := range t.changes {
		c := &t.changes[i]
		if s, key := layout.SplitKeyRow(c.row); s == t.keyspace && o.contains(key) {
			list = append(list, overlayEntry{key: key, entry: c.entry, deleted: c.deleted})
		}
	}
	if t.cleared {
		return list
	}
	for p := range t.q.overlay.keys.all {
		s, key := layout.SplitKeyRow(p.row)
		if _, ok := t.findChange(p.row, p.hash); !ok && s == t.keyspace && o.contains(key) {
			list = append(list, overlayEntry{key: key, entry: p.entry, deleted: p.deleted})
		}
	}
	return list
}

func (o RangeOptions) contains(key []byte) bool {
	return bytes.Compare(key, o.Lower) >= 0 && (o.Upper == nil || bytes.Compare(key, o.Upper) < 0)
}
