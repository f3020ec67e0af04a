package kv

import (
	"repld/internal/kv/layout"
	"repld/wal"
)

// This file keeps the list of collections that have removed ranges, and estimates their size.
// Package collection writes the
// ranges and deletes their rows.

// CanRemoveRanges reports whether the record may write layout.NameRemoved rows.
func (t *Txn) CanRemoveRanges() bool { return t.version >= layout.PositionVersion4 }

// MaxDeletedElements returns the option of that name.
func (t *Txn) MaxDeletedElements() int { return t.q.s.o.MaxDeletedElements }

// removal is a range that a record removes.
type removal struct {
	id             ID
	elements, kept int
}

// MarkRemoved puts a collection on the list. elements is the length of the range that this record
// removes, or 0 if it removes none, and kept the number of the other elements.
func (t *Txn) MarkRemoved(id ID, elements, kept int) error {
	if elements > 0 {
		t.removals = append(t.removals, removal{id, elements, kept})
		t.OnAppend(func(wal.LSN) { t.q.removedElements += uint64(elements) })
	}
	t.q.mayHaveRemoved = true
	return t.setRaw(layout.RemovedMarkRow(id), []byte{0})
}

// UnmarkRemoved takes a collection off the list.
func (t *Txn) UnmarkRemoved(id ID) error {
	t.setRemovedBytes(id, 0)
	return t.deleteRaw(layout.RemovedMarkRow(id))
}

// MayHaveRemoved reports whether [Txn.BeginRemovedSweep] may find a collection.
func (q *Sequencer) MayHaveRemoved() bool { return q.mayHaveRemoved }

// RemovedElements returns the total length of the ranges that this Sequencer has removed.
func (q *Sequencer) RemovedElements() uint64 { return q.removedElements }

// BeginRemovedSweep makes the record one that deletes the rows of removed ranges, which clients
// cannot notice. It returns the first marked collection after the given one, else the first of all,
// else 0. Nothing must have been written yet.
func (t *Txn) BeginRemovedSweep(after ID) (id ID, err error) {
	t.conversion, t.sweeps = true, true
	marks := scriptSectionRange(layout.SectionRemoved)
	for _, from := range [...][]byte{layout.RemovedMarkRow(after + 1), marks.from} {
		it := t.scanRaw(rowRange{from: from, to: marks.to})
		if it.Next() {
			id, _, _ = layout.SplitID(it.Name()[2:])
		}
		if err := it.Close(); err != nil {
			return 0, t.fail(err)
		}
		if id != 0 {
			return id, nil
		}
	}
	t.q.mayHaveRemoved = false
	return 0, nil
}

// estimateRemoved updates the bytes in the removed ranges of a collection that the record changes.
// It takes all elements to be of the same size, because it cannot afford to read them.
func (t *Txn) estimateRemoved(id ID, d *collectionDelta) {
	if _, unmarked := t.size.removed[id]; unmarked {
		return
	}
	n, total := t.q.size.removed[id], max(0, d.before+d.bytes)
	if t.sweeps {
		n += d.bytes
	}
	for _, r := range t.removals {
		if r.id == id {
			n += int64(float64(total-n) * float64(r.elements) / float64(r.elements+r.kept))
		}
	}
	t.setRemovedBytes(id, min(max(0, n), total))
}

func (t *Txn) setRemovedBytes(id ID, n int64) {
	if n == t.q.size.removed[id] {
		return
	}
	if t.size.removed == nil {
		t.size.removed = map[ID]int64{}
	}
	t.size.removed[id] = n
}

func (t *Txn) commitRemovedBytes() {
	size := &t.q.size
	if size.Removed == 0 { // also after a flush, and when the count starts again
		size.removed = nil
		return
	}
	if size.removed == nil {
		size.removed = map[ID]int64{}
	}
	for id, n := range t.size.removed {
		if size.removed[id] = n; n == 0 {
			delete(size.removed, id)
		}
	}
}
