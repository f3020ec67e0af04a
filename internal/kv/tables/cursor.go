package tables

import (
	"bytes"
	"context"
	"errors"
	"runtime"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"

	"repld/internal/kv/nowait"
)

// maxBlockBytes is the largest stored block that a cursor reads. A larger one holds a single large
// value, which may fit only in Pebble's block cache.
const maxBlockBytes = 12 << 10

var errLeftToPebble = errors.New("only Pebble reads this")

// cursor searches tables without allocating. It keeps its last data block, because the rows that
// one command reads are often adjacent.
type cursor struct {
	*blockBuffers
	r      *Reader
	file   pebbleFile
	blocks block.Reader
	index  colblk.IndexIter

	maxBlock uint64 // see maxBlockBytes

	// The block that data is on. The path is empty if there is none.
	dataPath   string
	dataOffset uint64

	storedBytes, dataBytes int64 // its size before and after decompression
}

// blockBuffers is the memory of a cursor. With cgo, the garbage collector does not free it.
type blockBuffers struct {
	pool block.BufferPool
	data colblk.DataBlockIter
}

// entry is a table's newest version of a row.
type entry struct {
	value   []byte
	seqNum  pebble.SeqNum
	deleted bool
}

func newCursor(r *Reader) *cursor {
	c := &cursor{blockBuffers: new(blockBuffers), r: r, file: pebbleFile{files: r.o.Files}}
	c.maxBlock = maxBlockBytes
	c.pool.Init(3) // the last data block, and a new block in both forms
	// A seek ends at the newest version of a row, whose value is never in a separate block.
	c.data.InitOnce(r.schema, r.sstable.Comparer, nil)
	runtime.AddCleanup(c, func(b *blockBuffers) {
		_ = b.data.Close() // never fails
		b.pool.Release()
	}, c.blockBuffers)
	return c
}

// Close implements io.Closer.
func (c *cursor) Close() error {
	c.r.cursors.Put(c)
	return nil
}

func (c *cursor) seek(t *table, row []byte) (e entry, found bool, err error) {
	handle, found, err := c.locate(t, row)
	if !found || err != nil {
		return entry{}, false, err
	}
	if err := c.loadData(t, handle); err != nil {
		return entry{}, false, err
	}
	kv := c.data.SeekGE(row, 0)
	if kv == nil || !bytes.Equal(kv.K.UserKey, row) {
		return entry{}, false, nil
	}
	switch kv.Kind() {
	case pebble.InternalKeyKindSet, pebble.InternalKeyKindSetWithDelete:
		return entry{value: kv.InPlaceValue(), seqNum: kv.SeqNum()}, true, nil
	case pebble.InternalKeyKindDelete:
		return entry{deleted: true}, true, nil
	default:
		return entry{}, false, errLeftToPebble
	}
}

// locate returns the first data block that can have row. A block's separator is at least its last
// key, and less than the next block's first key unless these two are equal.
func (c *cursor) locate(t *table, row []byte) (handle block.Handle, found bool, err error) {
	handle, found, err = c.seekIndex(t.index, row)
	if !found || err != nil || !t.partitioned {
		return handle, found, err
	}
	if partitions := t.partitions.Load(); partitions != nil {
		return c.seekIndex(&(*partitions)[c.index.RowIndex()], row)
	}
	partition, err := c.read(t, handle, blockkind.Index, colblk.InitIndexBlockMetadata)
	if err != nil {
		return handle, false, err
	}
	defer partition.Release()
	return c.seekIndex(block.CastMetadata[colblk.IndexBlockDecoder](partition.BlockMetadata()), row)
}

func (c *cursor) seekIndex(d *colblk.IndexBlockDecoder, row []byte) (block.Handle, bool, error) {
	c.index.InitWithDecoder(c.r.sstable.Comparer, d, block.NoTransforms)
	defer c.index.Invalidate()
	if !c.index.SeekGE(row) {
		return block.Handle{}, false, nil
	}
	handle, err := c.index.BlockHandleWithProperties()
	return handle.Handle, true, err
}

func (c *cursor) loadData(t *table, handle block.Handle) error {
	if c.dataOffset == handle.Offset && c.dataPath == t.path {
		return nil
	}
	if handle.Length > c.maxBlock {
		return errLeftToPebble
	}
	data, err := c.read(t, handle, blockkind.SSTableData, func(m *block.Metadata, b []byte) error {
		return colblk.InitDataBlockMetadata(c.r.schema, m, b)
	})
	if err != nil {
		return err
	}
	c.dataPath = ""
	c.storedBytes, c.dataBytes = int64(handle.Length), int64(len(data.BlockData()))
	if err := c.data.InitHandle(c.r.sstable.Comparer, data, block.NoTransforms); err != nil {
		return err
	}
	c.dataPath, c.dataOffset = t.path, handle.Offset
	return nil
}

// read reads a block, verifies its checksum and decompresses it.
func (c *cursor) read(
	t *table, handle block.Handle, kind block.Kind, decode func(*block.Metadata, []byte) error,
) (block.BufferHandle, error) {
	c.file.path = t.path
	c.blocks.Init(&c.file, c.r.sstable.ReaderOptions, t.checksum)
	env := block.ReadEnv{BufferPool: &c.pool}
	return c.blocks.Read(context.Background(), env, nil, handle, kind, decode)
}

// pebbleFile reads a table through Pebble's descriptor. A [block.Reader] calls only ReadAt.
type pebbleFile struct {
	objstorage.Readable
	files *nowait.FS
	path  string
}

// ReadAt implements objstorage.Readable.
func (f *pebbleFile) ReadAt(_ context.Context, b []byte, offset int64) error {
	return f.files.ReadOpenTable(f.path, b, offset)
}

// noTracing is the tracer that a [block.Reader] asks after a slow read.
type noTracing struct{ pebble.Logger }

// IsTracingEnabled implements pebble.LoggerAndTracer.
func (noTracing) IsTracingEnabled(context.Context) bool { return false }

// Eventf implements pebble.LoggerAndTracer.
func (noTracing) Eventf(context.Context, string, ...any) {}
