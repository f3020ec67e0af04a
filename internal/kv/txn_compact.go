package kv

import "repld/internal/kv/layout"

// minCompactedBytes is how much of a payload must be superseded before it is worth a compaction.
const minCompactedBytes = 2 << 20

// rowCostBytes accounts for sorting and relocating each row that a compaction keeps.
const rowCostBytes = 192

// compactIfWasteful drops the superseded operations of the payload once they outweigh the others. A
// script writes a meta row or an index node with each command, but only the last version counts.
func (t *Txn) compactIfWasteful() {
	if t.superseded < minCompactedBytes {
		return
	}
	if kept := t.payload.Len() - t.superseded; t.superseded < kept+rowCostBytes*t.changedRowCount() {
		return
	}
	before := t.payload.Len()
	t.encoder.Compact(&t.payload)
	t.compacted += before - t.payload.Len()
	t.formatV2 = true
	t.superseded = 0
	t.orderedKeys = nil
	for op := range t.payload.Operations {
		t.relocate(op)
	}
}

// relocate points the change of a row at the new copy of its operation, which frees the old one.
func (t *Txn) relocate(op layout.Operation) {
	switch {
	case op.Kind == layout.KindRangeDelete:
	case isMetaRow(op.Key):
		if i, ok := t.findChange(op.Key, t.q.metaCache.Hash(op.Key)); ok {
			t.changes[i].pointTo(op.Key, op.Value)
		}
	case t.rows != nil && t.rows.Has(op.Key):
		v := rowValue{value: op.Value, deleted: op.Kind == layout.KindDelete, after: t.q.overlay.last}
		t.writableRows().ReplaceOrInsert(op.Key, v)
	}
}
