package kv

import (
	"context"
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/writebehind"
	"repld/internal/kv/layout"
)

const (
	tableBatchBytes = 1 << 20
	// Tables grow with the state, as those of compactions do, so that all of them can stay open.
	minBulkTableBytes = 8 << 20
	maxBulkTableBytes = 128 << 20
	bulkTableDivisor  = 32
	// maxBulkTableRows bounds the memory in which a table's filter is built.
	maxBulkTableRows = 2 << 20
)

// tableWriter writes rows to tables, which a store ingests. The rows of each class must ascend. A
// table has only one class, so no two overlap, and Pebble puts all into its last level.
//
// The caches and the table reader of the store do not learn of these rows.
type tableWriter struct {
	s       *Store
	batches writebehind.Buffers[[]byte] // of operations

	// These belong to the running write.
	table    openTable // nil between two tables
	class    byte
	rows     int
	size     func() uint64
	ingested uint64 // bytes
}

// openTable is an sstable.Writer; see [engine].
type openTable interface {
	Set(row, value []byte) error
	Close() error
}

func (w *tableWriter) add(row, value []byte) error {
	b := append(w.batches.Current, layout.KindSet)
	b = append(binary.AppendUvarint(b, uint64(len(row))), row...)
	b = append(binary.AppendUvarint(b, uint64(len(value))), value...)
	w.batches.Current = b
	if len(b) < tableBatchBytes {
		return nil
	}
	return w.batches.Swap(w.writeBatch)
}

// flush makes all rows durable.
func (w *tableWriter) flush() error {
	if err := w.batches.Flush(w.writeBatch); err != nil {
		return err
	}
	return w.endTable()
}

// get reads a row that has been flushed.
func (w *tableWriter) get(row []byte) ([]byte, bool, error) {
	return pebbleRow(engineOf(w.s).db, row, nil)
}

func (w *tableWriter) close() error {
	_ = w.batches.Wait() // rows that were not flushed are discarded
	if w.table != nil {
		_ = w.table.Close()
	}
	return w.s.Close()
}

func (w *tableWriter) writeBatch(batch *[]byte) error {
	for rest := *batch; len(rest) > 0; w.rows++ {
		var op layout.Operation
		op, rest, _ = layout.NextOperation(rest) // add has encoded it
		if w.table == nil || op.Key[0] != w.class {
			if err := w.beginTable(op.Key[0]); err != nil {
				return err
			}
		}
		if err := w.table.Set(op.Key, op.Value); err != nil {
			return err
		}
	}
	if *batch = (*batch)[:0]; cap(*batch) > maxRetainedBuffer {
		*batch = nil
	}
	target := min(max(w.ingested/bulkTableDivisor, minBulkTableBytes), maxBulkTableBytes)
	if w.table != nil && (w.size() >= target || w.rows >= maxBulkTableRows) {
		return w.endTable()
	}
	return nil
}

func (w *tableWriter) path() string { return w.s.o.FS.PathJoin(w.s.o.Dir, "next-table.tmp") }

func (w *tableWriter) beginTable(class byte) error {
	if err := w.endTable(); err != nil {
		return err
	}
	file, err := w.s.o.FS.Create(w.path(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	p := pebbleOptions(w.s.o, w.s.health)
	p.EnsureDefaults()
	file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: p.BytesPerSync})
	o := p.MakeWriterOptions(len(p.Levels)-1, engineOf(w.s).db.TableFormat())
	table := sstable.NewWriter(objstorageprovider.NewFileWritable(file), o)
	w.table, w.size = table, table.Raw().EstimatedSize
	w.class = class
	w.rows = 0
	return nil
}

func (w *tableWriter) endTable() error {
	table := w.table
	if table == nil {
		return nil
	}
	w.table = nil
	w.ingested += w.size()
	if err := table.Close(); err != nil { // it syncs the file
		return err
	}
	return w.s.untilFailure(func() error {
		if err := w.s.acquire(); err != nil {
			return err
		}
		defer w.s.release()
		return engineOf(w.s).db.Ingest(context.Background(), []string{w.path()})
	})
}
