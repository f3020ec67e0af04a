package replica

import (
	"errors"
	"fmt"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/wal"
)

// touched is what the records between two states have written to.
type touched struct {
	databases [kv.Databases]database // by their numbers in the later state
	moves     []layout.Effect        // of whole databases, in their order
	rows      collection.Touched
	libraries bool
	bytes     int // that all this takes, about
}

type database struct {
	was  int // its number in the earlier state; kv.NoDatabase: it was emptied since
	keys map[string]struct{}
}

const (
	behindBytes = 256 << 20
	nameBytes   = 64 // that a map takes for a name, besides its own
)

var (
	errBehind  = fmt.Errorf("the replica is too far behind: the names of what it lacks take more than %d MiB", behindBytes>>20)
	errHistory = errors.New("the history of this node is another one now")
)

func newTouched() *touched {
	t := &touched{rows: collection.Touched{}}
	for db := range t.databases {
		t.databases[db].was = db
	}
	return t
}

// read adds the records of a log between two positions.
func (t *touched) read(log *wal.Log, from, to wal.Position) error {
	if from == to {
		return nil
	}
	r, err := log.NewReader(from.LSN)
	if err != nil {
		return err
	}
	defer r.Close()
	for from.LSN < to.LSN {
		f, err := r.TryNext()
		if err != nil {
			return err
		}
		if f == nil || f.Prev != from.Hash {
			return errHistory
		}
		if err := f.Each(func(r wal.Record) error { return layout.WalkEffects(r, t.add) }); err != nil {
			return err
		}
		from = f.End()
	}
	if from != to {
		return errHistory
	}
	return nil
}

func (t *touched) add(e layout.Effect) error {
	switch {
	case e.Op == layout.OpSwap:
		t.databases[e.Database], t.databases[e.Other] = t.databases[e.Other], t.databases[e.Database]
		t.move(e)
	case e.Op == layout.OpClear:
		for db := range t.databases {
			if e.Database == db || e.Database == kv.NoDatabase {
				t.databases[db] = database{was: kv.NoDatabase}
			}
		}
		t.move(e)
	case e.Row == layout.RowScript:
		t.libraries = true
	case e.Row == layout.RowKey:
		t.key(e)
	case e.Row == layout.RowCollection:
		if t.rows.Add(e.ID, e.Name) {
			t.bytes += nameBytes + len(e.Name)
		}
		if e.Key != nil {
			t.key(e)
		}
	}
	if t.bytes > behindBytes {
		return errBehind
	}
	return nil
}

// lacks notes a key that the replica has nothing of.
func (t *touched) lacks(db int, key []byte) {
	t.databases[db].was = kv.NoDatabase
	t.key(layout.Effect{Database: db, Key: key})
}

func (t *touched) move(e layout.Effect) {
	t.moves = append(t.moves, e)
	t.bytes += 2 * nameBytes
}

func (t *touched) key(e layout.Effect) {
	d := &t.databases[e.Database]
	if _, known := d.keys[string(e.Key)]; known {
		return
	}
	if d.keys == nil {
		d.keys = map[string]struct{}{}
	}
	d.keys[string(e.Key)] = struct{}{}
	t.bytes += nameBytes + len(e.Key)
}
