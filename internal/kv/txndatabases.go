package kv

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/internal/kv/layout"
)

// TouchKind is the kind of change that is reported to the OnTouch hook.
type TouchKind uint8

const (
	// TouchedKey means that a single key changed.
	TouchedKey TouchKind = iota
	// TouchedEmptied means that a database was flushed, or all of them for NoDatabase.
	TouchedEmptied
	// TouchedSwapped means that a database was swapped with another.
	TouchedSwapped
	// TouchedStale means that an expired key was deleted. Readers already saw it as missing.
	TouchedStale
)

// dbChange is a swap or flush of whole databases.
type dbChange struct {
	kind TouchKind
	a, b int // the swapped databases; for a flush, both are the flushed one
}

// DatabaseVersion changes when a database is flushed or swapped, and in each epoch.
type DatabaseVersion struct {
	q *Evaluator
	n uint64
}

// DatabaseVersion returns the version before this record.
func (t *Txn) DatabaseVersion(db int) DatabaseVersion {
	return DatabaseVersion{t.q, t.q.dbVersions[db]}
}

// HasEpochOf reports whether one active has returned both versions.
func (v DatabaseVersion) HasEpochOf(o DatabaseVersion) bool { return v.q == o.q }

func (t *Txn) commitDatabaseVersions() {
	versions := &t.q.dbVersions
	for db := 0; t.cleared && db < Databases; db++ {
		versions[db]++
	}
	for _, c := range t.dbChanges {
		versions[c.a]++
		versions[c.b]++
	}
	for _, note := range t.origins {
		if note[0] == layout.NoteFlushed {
			versions[note[1]]++
		}
	}
}

// fitsFormatV1 reports whether a change in keyspace s can use the original record format, which has
// only one database.
func (t *Txn) fitsFormatV1(s layout.KeyspaceID) bool { return s == 0 && t.mapping[0] == 0 }

// setMapping changes the mapping from databases to keyspaces.
func (t *Txn) setMapping(p layout.DBMapping) {
	if p == t.mapping {
		return
	}
	t.payload.SetRow([]byte(layout.MappingRow), p.Encode())
	t.mapping = p
	t.keyspace = p[t.db]
}

// SwapDB exchanges the contents of two databases (SWAPDB).
func (t *Txn) SwapDB(a, b int) error {
	if a == b || t.keyCount(t.mapping[a]) == 0 && t.keyCount(t.mapping[b]) == 0 {
		return t.err
	}
	if err := t.requireFormatV2(); err != nil {
		return err
	}
	p := t.mapping
	p[a], p[b] = p[b], p[a]
	t.setMapping(p)
	t.dbChanges = append(t.dbChanges, dbChange{TouchedSwapped, a, b})
	return nil
}

// defaultMaxPointDeletes is the number of keys above which FlushDB switches to an empty keyspace
// instead of deleting each key.
const defaultMaxPointDeletes = 1000

// FlushDB deletes every key of the selected database.
func (t *Txn) FlushDB() error {
	n := t.keyCount(t.keyspace)
	switch {
	case t.err != nil || n == 0:
		return t.err
	case n == t.totalKeys():
		return t.Clear()
	}
	t.noteTakesBeforeFlush(t.db)
	if n > t.q.maxPointDeletes {
		if s, ok := t.unusedKeyspace(); ok {
			if err := t.requireFormatV2(); err != nil {
				return err
			}
			p := t.mapping
			p[t.db] = s
			t.setMapping(p)
			t.dbChanges = append(t.dbChanges, dbChange{TouchedEmptied, t.db, t.db})
			return nil
		}
	}
	t.addOrigin([]byte{layout.NoteFlushed, byte(t.db)})
	it, err := t.iter(RangeOptions{KeysOnly: true}, 0)
	if err != nil {
		return err
	}
	var keys [][]byte
	for it.Next() {
		keys = append(keys, slices.Clone(it.Key()))
	}
	if err := errors.Join(it.Err(), it.Close()); err != nil {
		return t.fail(err)
	}
	for _, key := range keys {
		if _, err := t.Delete(key); err != nil {
			return err
		}
	}
	return nil
}

// totalKeys returns the number of keys in all keyspaces.
func (t *Txn) totalKeys() (n int64) {
	for s := range layout.KeyspaceID(layout.Keyspaces) {
		n += t.keyCount(s)
	}
	return n
}

// unusedKeyspace returns an empty keyspace that belongs to no database.
func (t *Txn) unusedKeyspace() (layout.KeyspaceID, bool) {
	for s := range layout.KeyspaceID(layout.Keyspaces) {
		if t.mapping.Database(s) < 0 && t.keyCount(s) == 0 {
			return s, true
		}
	}
	return 0, false
}

// MoveToDB moves key to another database, replacing any value that it has there. The rows of a
// collection are not rewritten.
func (t *Txn) MoveToDB(key []byte, db int) error {
	from := slices.Clone(t.metaRow(key))
	e, present, err := t.readEntry(from)
	if err != nil || !present {
		return err
	}
	to := layout.AppendKeyRow(nil, t.mapping[db], key)
	if err := t.putMetaRow(to, e.Type, e.Value, e.ExpireAt); err != nil {
		return err
	}
	t.markMoved(to)
	if e.Rows != 0 {
		// The row does not change, but shows readers of the log that the rows have moved.
		defer t.SelectDB(t.SelectDB(db))
		if err := t.SetRow(key, e.Rows, []byte{layout.NameOwner}, key); err != nil {
			return err
		}
	}
	t.recordTTLRenewal(key, &e)
	err = t.deleteMetaRow(from, e)
	t.markRemoval(from, layout.LostToClient)
	return err
}

// Exists reports whether key exists in db after the record that is being committed. It is meant to
// be called from the OnTouch hook.
func (q *Evaluator) Exists(db int, key []byte) bool {
	t := &q.txn
	e, present, err := t.peekEntry(layout.AppendKeyRow(nil, t.mapping[db], key))
	return err != nil || present && !e.Expired(t.nowMs)
}

// notifyTouchedDBs calls the OnTouch hook for flushed and swapped databases.
func (t *Txn) notifyTouchedDBs() {
	if t.cleared {
		t.q.onTouch(NoDatabase, nil, TouchedEmptied)
	}
	for _, m := range t.dbChanges {
		t.q.onTouch(m.a, nil, m.kind)
		t.q.onTouch(m.b, nil, m.kind)
	}
}

// logAnnotations returns the annotations that readers of the log need to interpret the record:
//
//   - whether it is a conversion, and what has caused it,
//   - what it deletes,
//   - the key of each changed collection whose meta row is not in the record,
//   - swaps and flushes of databases,
//   - the database of each changed keyspace, if their numbers differ.
func (t *Txn) logAnnotations() (notes [][]byte) {
	if t.conversion {
		notes = append(notes, []byte{layout.NoteConversion})
	}
	notes = t.appendLossNotes(append(notes, t.origins...))
	for _, r := range t.removals {
		notes = append(notes, layout.RemovalNote(r.id, r.elements))
	}
	for o := range t.ownersWithoutMeta {
		s, key := layout.SplitKeyRow(o.row)
		note := append(make([]byte, 0, 16+len(key)), layout.NoteKey, byte(t.mapping.Database(s)))
		notes = append(notes, append(o.id.Append(note), key...))
	}
	for _, m := range t.dbChanges {
		letter := byte(layout.NoteEmptied)
		if m.kind == TouchedSwapped {
			letter = layout.NoteSwapped
		}
		notes = append(notes, []byte{letter, byte(m.a), byte(m.b)})
	}
	if t.mapping == layout.DefaultMapping {
		return notes
	}
	var told [layout.Keyspaces]bool
	for _, c := range t.changes {
		s, _ := layout.SplitKeyRow(c.row)
		if db := t.mapping.Database(s); db != int(s) && !told[s] {
			told[s] = true
			notes = append(notes, []byte{layout.NoteKeyspace, byte(s), byte(db)})
		}
	}
	return notes
}

// abandonedKeyspace returns a keyspace that still has keys but belongs to no database.
func (q *Evaluator) abandonedKeyspace() (layout.KeyspaceID, bool) {
	for s, n := range q.keys {
		if n > 0 && q.mapping.Database(layout.KeyspaceID(s)) < 0 {
			return layout.KeyspaceID(s), true
		}
	}
	return 0, false
}

// MayHaveAbandoned reports whether AbandonedKeyRows may return any rows.
func (q *Evaluator) MayHaveAbandoned() bool {
	_, ok := q.abandonedKeyspace()
	return ok
}

// AbandonedKeyRows returns up to limit applied meta rows from a keyspace that no longer belongs to
// a database. It skips rows that a record in flight has changed. Use DropAbandonedKey to delete
// them.
func (q *Evaluator) AbandonedKeyRows(_ time.Time, limit int) (rows [][]byte, err error) {
	c := &q.work.abandoned
	s, ok := q.abandonedKeyspace()
	if c.forget(); !ok || q.overlay.cleared != 0 {
		return nil, nil
	}
	// The cursor is outside at first, and after a pass that has left keys which were in flight.
	lower, upper, _ := RangeOptions{}.bounds(s)
	if c.from < string(lower) || c.from >= string(upper) {
		c.from = string(lower)
	}
	found, err := c.scan(q, upper, upper, limit, func(row []byte) bool { return !q.keyInFlight(row) })
	if err != nil {
		return nil, fmt.Errorf("scan keys of a flushed database: %w", err)
	}
	for _, row := range found {
		rows = append(rows, []byte(row))
	}
	return rows, nil
}

// DropAbandonedKey deletes a row returned by AbandonedKeyRows, and reports whether it still
// existed.
func (t *Txn) DropAbandonedKey(row []byte) (bool, error) {
	s, _ := layout.SplitKeyRow(row)
	if t.mapping.Database(s) >= 0 {
		return false, nil
	}
	e, present, err := t.peekEntry(row)
	if err != nil || !present {
		return false, err
	}
	return true, t.deleteKeyAndRows(row, e)
}
