package psyncserver

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"repld/internal/base/connlimit"
	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/wal"
)

// changeSet identifies everything that the records between two states modified.
type changeSet struct {
	databases   [kv.Databases]databaseChanges // indexed by database number in the later state
	databaseOps []layout.Effect               // swaps and flushes, in log order
	rows        collection.ChangedRows
	libraries   bool
	flushedAll  bool

	bytes, maxBytes       int   // approximate memory use
	logBytes, maxLogBytes int64 // of the records
}

type databaseChanges struct {
	prevDB int // number in the earlier state, or kv.NoDatabase if flushed since
	keys   map[string]struct{}
}

const (
	maxChangeSetBytes = 256 << 20
	mapEntryOverhead  = 64 // bytes per map entry in addition to its name
)

var (
	errBehind  = fmt.Errorf("the replica is %w: its list of pending changes exceeds %d MiB", connlimit.ErrBehind, maxChangeSetBytes>>20)
	errLongLog = errors.New("the log of the changes is larger than the file may grow")
	errHistory = errors.New("the log history of this node has changed")
)

func newChangeSet() *changeSet {
	t := &changeSet{rows: collection.ChangedRows{}}
	t.maxBytes = maxChangeSetBytes
	t.maxLogBytes = math.MaxInt64
	for db := range t.databases {
		t.databases[db].prevDB = db
	}
	return t
}

// addFromLog adds the records of a log between two positions.
func (t *changeSet) addFromLog(log *wal.Log, from, to wal.Position) error {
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

func (t *changeSet) add(r wal.Record) error {
	if t.logBytes += int64(len(r.Payload)); t.logBytes > t.maxLogBytes {
		return errLongLog
	}
	record, err := keychange.Decode(r)
	if err != nil || record.Conversion {
		return err
	}
	for _, e := range record.RemovedRanges {
		if slices.Contains(record.Shortened, e.ID) {
			t.rows.AddRemovedRange(e)
			t.bytes += mapEntryOverhead + len(e.Name) + len(e.Value)
		}
	}
	for _, e := range record.Databases {
		t.addDatabaseOp(e)
	}
	for _, k := range record.Keys {
		t.addKey(k.Name)
	}
	for _, e := range record.Rows {
		if t.rows.Add(e.ID, e.Name) {
			t.bytes += mapEntryOverhead + len(e.Name)
		}
	}
	t.libraries = t.libraries || len(record.Libraries) > 0
	if t.bytes > t.maxBytes {
		return errBehind
	}
	return nil
}

// addMissingKey adds a key that the replica does not have, so that it is sent in full.
func (t *changeSet) addMissingKey(db int, key []byte) {
	t.databases[db].prevDB = kv.NoDatabase
	t.addKey(keychange.Name{Database: db, Key: string(key)})
}

func (t *changeSet) addDatabaseOp(e layout.Effect) {
	switch {
	case e.Op == layout.OpSwap:
		t.databases[e.Database], t.databases[e.Other] = t.databases[e.Other], t.databases[e.Database]
	case e.Database == kv.NoDatabase:
		t.flushedAll = true
		for db := range t.databases {
			t.databases[db] = databaseChanges{prevDB: kv.NoDatabase}
		}
	default:
		t.databases[e.Database] = databaseChanges{prevDB: kv.NoDatabase}
	}
	t.databaseOps = append(t.databaseOps, e)
	t.bytes += 2 * mapEntryOverhead
}

func (t *changeSet) addKey(name keychange.Name) {
	d := &t.databases[name.Database]
	if _, known := d.keys[name.Key]; known {
		return
	}
	if d.keys == nil {
		d.keys = map[string]struct{}{}
	}
	d.keys[name.Key] = struct{}{}
	t.bytes += mapEntryOverhead + len(name.Key)
}
