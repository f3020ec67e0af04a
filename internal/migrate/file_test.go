package migrate

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"repld/internal/redis/backend"
	"repld/internal/redis/rdb"
	"repld/wal"
)

// R27: a record is bounded by what it holds, however little of the file that takes.
func TestDenseFileTakesSeveralRecords(t *testing.T) {
	const keys, elements = 40, 900
	var file bytes.Buffer
	w := rdb.NewWriter(&file, false)
	w.BeginDatabase(0, keys)
	for i := range keys {
		w.BeginCollection(rdb.List, fmt.Append(nil, i), 0, elements)
		for range elements {
			w.WriteElement([]byte("x"))
		}
	}
	if _, err := w.End(); err != nil || file.Len() >= batchBytes {
		t.Fatalf("the file has %d bytes: %v", file.Len(), err)
	}
	n := newModel(t).a
	records := 0
	submit := n.o.Submit
	n.o.Submit = func(
		c context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error),
	) {
		records++
		submit(c, fn, done)
	}
	done, err := n.LoadRDB(t.Context(), &file, FileOptions{Name: "dump.rdb"})
	if err != nil || done.Keys != keys || records < keys*elements*elementWeight/batchWeight {
		t.Errorf("%d keys in %d records: %v", done.Keys, records, err)
	}
}
