package replica

import (
	"errors"
	"fmt"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/wal"
)

// changeSet identifies everything that the records between two states modified.
type touched struct {
	databases [kv.Databases]database // indexed by database number in the later state
	moves     []layout.Effect        // swaps and flushes, in log order
	rows      collection.Touched
	libraries bool
	bytes     int // approximate memory use
}

type database struct {
	was  int // number in the earlier state, or kv.NoDatabase if flushed since
	keys map[string]struct{}
}

const (
	behindBytes = 256 << 20
	nameBytes   = 64 // bytes per map entry in addition to its name
)

var (
	errBehind  = fmt.Errorf("the replica is too far behind: its list of pending changes exceeds %d MiB", behindBytes>>20)
	errHistory = errors.New("the log history of this node has changed")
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
		if err := f.Each(t.add); err != nil {
			return err
		}
		from = f.End()
	}
	if from != to {
		return errHistory
	}
	return nil
}

func (t *touched) add(r wal.Record) error {
	record, err := keychange.Decode(r)
	if err != nil {
		return err
	}
	for _, e := range record.Databases {
		t.move(e)
	}
	for _, k := range record.Keys {
		t.key(k.Name)
	}
	for _, e := range record.Rows {
		if t.rows.Add(e.ID, e.Name) {
			t.bytes += nameBytes + len(e.Name)
		}
	}
	t.libraries = t.libraries || len(record.Libraries) > 0
	if t.bytes > behindBytes {
		return errBehind
	}
	return nil
}

// addMissingKey adds a key that the replica does not have, so that it is sent in full.
func (t *touched) lacks(db int, key []byte) {
	t.databases[db].was = kv.NoDatabase
	t.key(keychange.Name{Database: db, Key: string(key)})
}

func (t *touched) move(e layout.Effect) {
	switch {
	case e.Op == layout.OpSwap:
		t.databases[e.Database], t.databases[e.Other] = t.databases[e.Other], t.databases[e.Database]
	case e.Database == kv.NoDatabase:
		for db := range t.databases {
			t.databases[db] = database{was: kv.NoDatabase}
		}
	default:
		t.databases[e.Database] = database{was: kv.NoDatabase}
	}
	t.moves = append(t.moves, e)
	t.bytes += 2 * nameBytes
}

func (t *touched) key(name keychange.Name) {
	d := &t.databases[name.Database]
	if _, known := d.keys[name.Key]; known {
		return
	}
	if d.keys == nil {
		d.keys = map[string]struct{}{}
	}
	d.keys[name.Key] = struct{}{}
	t.bytes += nameBytes + len(name.Key)
}
