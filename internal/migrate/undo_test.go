package migrate

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/psyncclient"
	"repld/wal"
)

// memorySequence evaluates records on a state in memory, where they stay in flight.
type memorySequence struct {
	backend.Sequence
	seq *kv.Evaluator
	lsn wal.LSN

	diskFull bool // only records that free space are accepted
}

func (m *memorySequence) Record(now time.Time, fn func(*kv.Txn) error) error {
	t := m.seq.Begin(now)
	defer t.Abort()
	if err := fn(t); err != nil || t.Effects() == nil {
		return err
	}
	if effect, _ := t.SpaceEffect(); m.diskFull && effect == kv.FreesNothing {
		return errors.New("the disk is full")
	}
	m.lsn++
	t.Commit(m.lsn)
	return nil
}

// undo removes nothing if the import was refused, or was cut over by a record that is still in
// flight, whatever its caller assumes (R1).
func TestUndoKeepsClientData(t *testing.T) {
	own, other := migrationMark{Source: &psyncclient.Source{}}, migrationMark{Back: &psyncclient.Source{}, Merge: true}
	for name, has := range map[string]*migrationMark{"no mark": nil, "another one": &other, "a later import": {Op: "later", Source: own.Source}, "its own": &own} {
		store, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state"})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		m := &memorySequence{seq: store.NewEvaluator()}
		i := New(Options{BlockClients: func(error) {}, Logger: slog.New(slog.DiscardHandler),
			Submit: func(_ context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) { done(0, fn(m)) }}).nextTerm()
		record := func(fn func(*kv.Txn) error) {
			if err := i.commitRecord(t.Context(), fn); err != nil {
				t.Fatal(err)
			}
		}
		record(func(x *kv.Txn) error { return x.Set([]byte("k"), nil, 0) })
		if has != nil {
			record(func(x *kv.Txn) error { return storeMark(x, *has) })
		}
		err, kept := i.undoImport(t.Context(), own), false
		record(func(x *kv.Txn) (err error) { kept, err = x.Exists([]byte("k")); return err })
		if want := has != &own; kept != want || errors.Is(err, ErrNoImport) != want {
			t.Errorf("%s: key kept: %v, %v", name, kept, err)
		}
	}
}
