package kv

import (
	"cmp"
	"fmt"

	"repld/internal/kv/layout"
)

// Iter implements View. The iterator does not see later writes of the Txn, and must be closed
// before Commit or Abort.
func (t *Txn) Iter(o RangeOptions) (Iterator, error) { return t.iter(o, t.nowMs) }

// iter returns an iterator that skips keys expired at now. If now is 0, it skips none.
func (t *Txn) iter(o RangeOptions, now int64) (Iterator, error) {
	if t.err != nil {
		return nil, t.err
	}
	it := &txnKeyIter{now: now}
	it.large = largeValueReader{keysOnly: o.KeysOnly, reader: &t.q.reader, scan: t.ScanRows}
	lower, upper, ok := o.bounds(t.keyspace)
	if !ok {
		it.rows = new(RowIterator)
		return it, nil
	}
	cleared := t.cleared || t.q.overlay.cleared != 0
	if !cleared { // the write buffer has no order for keys
		if err := t.q.reader.drainBuffer(); err != nil {
			return nil, t.fail(err)
		}
	}
	head, unapplied := len(layout.AppendKeyRow(nil, t.keyspace, nil)), t.unappliedKeys()
	open := func(rows rowRange) *RowIterator {
		merged := newTreeIterator(rows, head, unapplied)
		merged.cost = t.cost
		merged.meter = &t.q.reader
		if !cleared {
			merged.addState(&t.q.reader, rows)
		}
		return merged
	}
	if rows := (rowRange{from: lower, to: upper, reverse: o.Reverse}); t.gaps.worthSkipping() {
		it.rows = t.gaps.skipping(rows, head, open)
	} else {
		it.rows = open(rows)
	}
	t.keyReaders.add(it.rows)
	return it, nil
}

// unappliedKeys returns the meta rows that this record or a record in flight has changed. Few
// records need their order, so the first call builds the tree, and recordChange then maintains it.
func (t *Txn) unappliedKeys() rowTree {
	if t.orderedKeys != nil {
		return t.orderedKeys
	}
	t.orderedKeys = newRowTree()
	if !t.cleared {
		for p := range t.q.overlay.keys.all {
			t.orderKey(&p.change)
		}
	}
	for i := range t.changes {
		t.orderKey(&t.changes[i])
	}
	return t.orderedKeys
}

func (t *Txn) orderKey(c *change) {
	v := rowValue{value: c.stored, deleted: c.deleted}
	t.keyReaders.writable(&t.orderedKeys).ReplaceOrInsert(c.row, v)
}

// txnKeyIter decodes the meta rows that a record sees.
type txnKeyIter struct {
	rows  *RowIterator
	now   int64
	large largeValueReader
	entry Entry
	err   error
}

// Next implements Iterator.
func (it *txnKeyIter) Next() bool {
	for it.err == nil && it.rows.Next() {
		var err error
		if it.entry, err = layout.DecodeMeta(it.rows.Value()); err != nil {
			it.err = fmt.Errorf("walk keys at %q: %w", it.Key(), err)
		} else if !it.entry.Expired(it.now) {
			it.err = it.large.resolve(&it.entry)
			return it.err == nil
		}
	}
	return false
}

// Key implements Iterator.
func (it *txnKeyIter) Key() []byte { return it.rows.Name() }

// Entry implements Iterator.
func (it *txnKeyIter) Entry() Entry { return it.entry }

// Err implements Iterator.
func (it *txnKeyIter) Err() error { return cmp.Or(it.err, it.rows.err) }

// Close implements Iterator.
func (it *txnKeyIter) Close() error { return cmp.Or(it.err, it.rows.Close()) }
