package kv

import (
	"slices"

	"repld/internal/kv/layout"
)

// SetTaking says whether a client receives what is removed from now on, as with a pop. Any other
// removal is a deletion, which restore --keys undoes or reports (R37).
func (t *Txn) SetTaking(taking bool) { t.taking = taking }

// MarkCut notes that a key which the record has just written or deleted has lost elements.
func (t *Txn) MarkCut(key []byte) { t.markRemoval(t.metaRow(key), layout.LostElements) }

// MarkReplaced notes that a key which the record has just written has lost its former value, if it
// had one.
func (t *Txn) MarkReplaced(key []byte) {
	if c := t.changeOf(t.metaRow(key)); c != nil {
		t.lose(c, layout.LostValue)
		t.formatV2 = true
	}
}

// RepeatLoss sets what the record says of a key that it has just written or deleted. It is for a
// write that repeats other records, whose commands have decided that.
func (t *Txn) RepeatLoss(key []byte, loss layout.Loss) {
	if c := t.changeOf(t.metaRow(key)); c != nil {
		c.loss, c.repeatsLoss = loss, true
		t.formatV2 = t.formatV2 || loss != 0
	}
}

func (t *Txn) markRemoval(row []byte, loss layout.Loss) {
	if t.taking {
		loss = layout.LostToClient
	}
	if c := t.changeOf(row); c != nil {
		t.lose(c, loss)
	}
}

func (t *Txn) lose(c *change, loss layout.Loss) {
	c.loss |= loss
	t.cutsMoved = t.cutsMoved || (c.isMoved && loss != layout.LostToClient)
}

// markMoved notes that a row, which the record has just written, has the value of another key.
func (t *Txn) markMoved(row []byte) {
	if c := t.changeOf(row); c != nil {
		c.isMoved = true
	}
}

// noteTakesBeforeFlush names the keys of a database, or of all for [NoDatabase], from which the
// record has taken. A flush hides their changes, so what was taken would return without a warning.
func (t *Txn) noteTakesBeforeFlush(flushed int) {
	for i := range t.changes {
		c := &t.changes[i]
		s, key := layout.SplitKeyRow(c.row)
		db := t.mapping.Database(s)
		if c.loss&layout.LostToClient != 0 && !c.created && db >= 0 && (db == flushed || flushed == NoDatabase) {
			t.addOrigin((layout.LostValue | layout.LostToClient).NoteFor(db, key))
		}
	}
}

// changeOf returns the record's change of a meta row, or nil.
func (t *Txn) changeOf(row []byte) *change {
	if n := len(t.changes); n > 0 && string(t.changes[n-1].row) == string(row) {
		return &t.changes[n-1]
	}
	if i, ok := t.findChange(row, t.q.metaCache.Hash(row)); ok {
		return &t.changes[i]
	}
	return nil
}

// loggedLoss returns what the key has lost of the value that it had before the record. If
// dropsMoved is set, what was taken from it may have been deleted under another name.
func (c *change) loggedLoss(dropsMoved bool) layout.Loss {
	switch {
	case c.repeatsLoss:
		return c.loss
	case c.created:
		return 0
	case c.loss != layout.LostToClient:
		return c.loss
	case dropsMoved:
		return layout.LostToClient | layout.LostElements
	}
	return 0
}

// dropsMoved reports whether the record may delete data that it has moved: a renamed value or a
// part of it, or a key that it has created, as LMOVE and DEL in one transaction do.
func (t *Txn) dropsMoved() bool {
	isSource := func(note []byte) bool { return note[0] == layout.NoteSource }
	isDropped := func(c change) bool { return c.created && c.deleted && c.loss != layout.LostToClient }
	return t.cutsMoved || (slices.ContainsFunc(t.origins, isSource) && slices.ContainsFunc(t.changes, isDropped))
}

// appendLossNotes appends the [layout.NoteLoss] of the record. It names keys only if they differ,
// so most records grow by three or four bytes.
func (t *Txn) appendLossNotes(notes [][]byte) [][]byte {
	if len(t.changes) == 0 || t.conversion {
		return notes
	}
	dropsMoved := t.dropsMoved()
	first := t.changes[0].loggedLoss(dropsMoved)
	// Once a note names a key, none stands for all.
	same := !slices.ContainsFunc(t.origins, func(note []byte) bool { return note[0] == layout.NoteLoss })
	needed := first != 0
	for i := range t.changes {
		c := &t.changes[i]
		needed = needed || c.deleted || !c.entry.Type.IsString()
		same = same && c.loggedLoss(dropsMoved) == first
	}
	if same && needed {
		return append(notes, first.Note())
	}
	for i := 0; i < len(t.changes) && !same; i++ {
		if loss := t.changes[i].loggedLoss(dropsMoved); loss != 0 {
			s, key := layout.SplitKeyRow(t.changes[i].row)
			notes = append(notes, loss.NoteFor(t.mapping.Database(s), key))
		}
	}
	return notes
}
