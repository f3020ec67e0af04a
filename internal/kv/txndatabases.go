package kv

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
)

// Touch says how a record has touched keys.
type Touch uint8

const (
	// TouchedKey is one key.
	TouchedKey Touch = iota
	// TouchedEmptied is a database that has no keys any more, or all for NoDatabase.
	TouchedEmptied
	// TouchedSwapped is a database that has another one's keys now.
	TouchedSwapped
	// TouchedStale is a key that was removed after its time was over: who looked since then saw none.
	TouchedStale
)

// move is what a record has done to whole databases.
type move struct {
	what Touch
	a, b int // swapped; or a was emptied
}

// plain reports whether a program that knows one database could have written what changes keys of a space.
func (t *Txn) plain(s layout.Space) bool { return s == 0 && t.places[0] == 0 }

// place gives the databases other spaces.
func (t *Txn) place(p layout.Places) {
	if p == t.places {
		return
	}
	t.payload.SetRow([]byte(layout.PlacesRow), p.Encode())
	t.places = p
	t.space = p[t.db]
}

// Swap has two databases change their keys (SWAPDB).
func (t *Txn) Swap(a, b int) error {
	if a == b || t.keys(t.places[a]) == 0 && t.keys(t.places[b]) == 0 {
		return t.err
	}
	if err := t.newer(); err != nil {
		return err
	}
	p := t.places
	p[a], p[b] = p[b], p[a]
	t.place(p)
	t.moves = append(t.moves, move{TouchedSwapped, a, b})
	return nil
}

// emptiedKeys is the most keys that Empty removes one by one.
const emptiedKeys = 1000

// Empty removes every key of the database (FLUSHDB).
func (t *Txn) Empty() error {
	n := t.keys(t.space)
	switch {
	case t.err != nil || n == 0:
		return t.err
	case n == t.total():
		return t.Clear()
	case n > t.q.few:
		if s, ok := t.unused(); ok {
			if err := t.newer(); err != nil {
				return err
			}
			p := t.places
			p[t.db] = s
			t.place(p)
			t.moves = append(t.moves, move{TouchedEmptied, t.db, t.db})
			return nil
		}
	}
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

// total is the number of keys in all spaces.
func (t *Txn) total() (n int64) {
	for s := range layout.Space(layout.Spaces) {
		n += t.keys(s)
	}
	return n
}

// unused returns a space that no database has, and no key is left in.
func (t *Txn) unused() (layout.Space, bool) {
	for s := range layout.Space(layout.Spaces) {
		if t.places.Database(s) < 0 && t.keys(s) == 0 {
			return s, true
		}
	}
	return 0, false
}

// Move gives what key holds to the same key of another database, in the place of what that held. Rows of a collection stay where they are.
func (t *Txn) Move(key []byte, db int) error {
	from := slices.Clone(t.of(key))
	e, present, err := t.read(from)
	if err != nil || !present {
		return err
	}
	if err := t.put(layout.AppendKeyRow(nil, t.places[db], key), e.Type, e.Value, e.ExpireAt); err != nil {
		return err
	}
	if e.Rows != 0 { // the row does not change, but shows readers of the log that the rows have moved
		defer t.Use(t.Use(db))
		if err := t.SetRow(key, e.Rows, []byte{layout.NameOwner}, key); err != nil {
			return err
		}
	}
	t.mayRenew(key, &e)
	return t.remove(from, e)
}

// Exists reports whether a database has a key after the record that is being committed: for who is told by Touched.
func (q *Sequencer) Exists(db int, key []byte) bool {
	t := &q.txn
	e, present, err := t.peek(layout.AppendKeyRow(nil, t.places[db], key))
	return err != nil || present && !e.Expired(t.nowMs)
}

// touchAll tells of whole databases.
func (t *Txn) touchAll() {
	if t.cleared {
		t.q.touched(NoDatabase, nil, TouchedEmptied)
	}
	for _, m := range t.moves {
		t.q.touched(m.a, nil, m.what)
		t.q.touched(m.b, nil, m.what)
	}
}

// notes are for readers of the log: the keys of collections whose rows stand in the record without a meta row that names them, what was done to whole databases, and which databases the meta rows
// are of where the space does not tell.
func (t *Txn) notes() (notes [][]byte) {
	for _, o := range t.unnamed() {
		s, key := layout.SplitKeyRow(o.row)
		notes = append(notes, append(o.id.Append([]byte{layout.NoteKey, byte(t.places.Database(s))}), key...))
	}
	for _, m := range t.moves {
		letter := byte(layout.NoteEmptied)
		if m.what == TouchedSwapped {
			letter = layout.NoteSwapped
		}
		notes = append(notes, []byte{letter, byte(m.a), byte(m.b)})
	}
	if t.places == layout.OwnPlaces {
		return notes
	}
	var told [layout.Spaces]bool
	for _, c := range t.changes {
		s, _ := layout.SplitKeyRow(c.row)
		if db := t.places.Database(s); db != int(s) && !told[s] {
			told[s] = true
			notes = append(notes, []byte{layout.NoteSpace, byte(s), byte(db)})
		}
	}
	return notes
}

// abandoned returns a space with keys that no database has.
func (q *Sequencer) abandoned() (layout.Space, bool) {
	for s, n := range q.keys {
		if n > 0 && q.places.Database(layout.Space(s)) < 0 {
			return layout.Space(s), true
		}
	}
	return 0, false
}

// MayHaveAbandoned reports whether Abandoned may find any.
func (q *Sequencer) MayHaveAbandoned() bool {
	_, ok := q.abandoned()
	return ok
}

// Abandoned returns up to limit meta rows that no database has any more, by the applied state, and that no record in flight has touched. DropAbandoned removes them.
func (q *Sequencer) Abandoned(_ time.Time, limit int) (rows [][]byte, err error) {
	s, ok := q.abandoned()
	if !ok || q.over.cleared != 0 {
		return nil, nil
	}
	if err := q.s.settle(); err != nil {
		return nil, fmt.Errorf("scan keys of a flushed database: %w", err)
	}
	if err := q.s.enter(); err != nil {
		return nil, fmt.Errorf("scan keys of a flushed database: %w", err)
	}
	defer q.s.gate.leave()
	lower, upper, _ := RangeOptions{}.bounds(s)
	if bytes.Compare(lower, q.swept) < 0 && bytes.Compare(q.swept, upper) < 0 {
		lower = q.swept // what stood before it is removed: its tombstones need not be passed over
	}
	it, err := q.s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, readError("scan keys of a flushed database", err)
	}
	for ok := it.First(); ok && len(rows) < limit; ok = it.Next() {
		if !q.flying(it.Key()) {
			rows = append(rows, slices.Clone(it.Key()))
		}
	}
	if q.swept = nil; len(rows) == limit {
		q.swept = rows[limit-1]
	}
	if err := it.Close(); err != nil {
		return nil, readError("scan keys of a flushed database", err)
	}
	return rows, nil
}

// DropAbandoned removes a row that Abandoned has returned, and reports whether it was still there.
func (t *Txn) DropAbandoned(row []byte) (bool, error) {
	s, _ := layout.SplitKeyRow(row)
	if t.places.Database(s) >= 0 {
		return false, nil
	}
	e, present, err := t.peek(row)
	if err != nil || !present {
		return false, err
	}
	return true, t.drop(row, e)
}
