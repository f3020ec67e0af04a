package tables

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"

	"repld/internal/base/maxprocs"
)

// blocksPerSearch is the number of blocks that a scan reads in the time of one search.
const blocksPerSearch = 4

// tableFile is a table that is open for loading one of its parts.
type tableFile struct {
	*sstable.Reader
	t      *table
	schema string
	env    sstable.ReadEnv
}

// load opens t and returns the part that read returns, or nil after an error. It reports damage,
// because Pebble never reads some filters. The usual error is a file that a compaction has removed.
func load[T any](
	ctx context.Context, r *Reader, t *table, read func(tableFile, context.Context) (*T, error),
) *T {
	if ctx.Err() != nil {
		return nil
	}
	defer maxprocs.BeginBusy()()
	file, err := r.o.Files.Open(t.path)
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }() // it was only read
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil
	}
	f := tableFile{t: t, schema: r.schema.Name}
	if f.Reader, err = sstable.NewReader(ctx, readable, r.sstable); err != nil {
		return nil
	}
	var buffers block.BufferPool
	buffers.Init(4)
	defer buffers.Release()
	f.env.Block.BufferPool = &buffers
	part, err := read(f, ctx)
	if pebble.IsCorruptionError(err) {
		r.o.OnDamage(t.path, err)
	}
	if err != nil {
		return nil
	}
	return part
}

// readOutline fills in the constant fields of the table, and returns its index.
func (f tableFile) readOutline(ctx context.Context) (*colblk.IndexBlockDecoder, error) {
	props, err := f.ReadPropertiesBlock(ctx, f.env.Block.BufferPool)
	if err != nil {
		return nil, err
	}
	if props.KeySchemaName != f.schema || f.Attributes.Has(sstable.AttributeBlobValues) {
		return nil, errLeftToPebble
	}
	blocks, err := f.Layout()
	if err != nil {
		return nil, err
	}
	if !blocks.Format.BlockColumnar() {
		return nil, errLeftToPebble
	}
	t := f.t
	t.checksum = f.BlockReader().ChecksumType()
	t.searchesUntilScan.Store(1 + int64(props.NumDataBlocks)/blocksPerSearch)
	t.filterBytes = int64(props.NumEntries) * int64(FilterPolicy) / 8
	for _, filter := range blocks.Filter {
		if strings.HasSuffix(filter.Name, FilterPolicy.Name()) {
			t.filterBlock, t.filterBytes = filter.Handle, int64(filter.Length)
		}
	}
	if t.deletions, err = f.readDeletions(ctx); err != nil {
		return nil, err
	}
	handle := blocks.TopIndex
	t.partitioned = f.Attributes.Has(sstable.AttributeTwoLevelIndex)
	if !t.partitioned {
		handle = blocks.Index[0]
	}
	index := new(colblk.IndexBlockDecoder)
	t.indexBytes, err = f.readIndex(ctx, handle, index)
	t.partitionBytes = max(int64(props.IndexSize)-t.indexBytes, 0)
	return index, err
}

func (f tableFile) readDeletions(ctx context.Context) (list []rangeDeletion, err error) {
	it, err := f.NewRawRangeDelIter(ctx, sstable.NoFragmentTransforms, f.env)
	if it == nil || err != nil {
		return nil, err
	}
	defer it.Close()
	span, err := it.First()
	for ; span != nil; span, err = it.Next() {
		keys := keyRange{bytes.Clone(span.Start), bytes.Clone(span.End)}
		list = append(list, rangeDeletion{keys, span.LargestSeqNum()})
	}
	return list, err
}

// readBlock returns a verified copy of a block.
func (f tableFile) readBlock(
	ctx context.Context, handle block.Handle, check func(*block.Metadata, []byte) error,
) ([]byte, error) {
	b, err := f.BlockReader().Read(ctx, f.env.Block, nil, handle, blockkind.Metadata, check)
	if err != nil {
		return nil, err
	}
	defer b.Release()
	return bytes.Clone(b.BlockData()), nil
}

func (f tableFile) readIndex(
	ctx context.Context, handle block.Handle, into *colblk.IndexBlockDecoder,
) (size int64, err error) {
	b, err := f.readBlock(ctx, handle, colblk.InitIndexBlockMetadata)
	if err == nil {
		into.Init(b)
	}
	return int64(len(b)), err
}

func (f tableFile) readPartitions(ctx context.Context) (*partitions, error) {
	var it colblk.IndexIter
	it.InitWithDecoder(f.Comparer, f.t.index, block.NoTransforms)
	it.Last()
	list := make(partitions, it.RowIndex()+1)
	for ok := it.First(); ok; ok = it.Next() {
		handle, err := it.BlockHandleWithProperties()
		if err != nil {
			return nil, err
		}
		if _, err := f.readIndex(ctx, handle.Handle, &list[it.RowIndex()]); err != nil {
			return nil, err
		}
	}
	return &list, nil
}

func (f tableFile) readFilter(ctx context.Context) (*filter, error) {
	stored, err := f.readBlock(ctx, f.t.filterBlock, func(*block.Metadata, []byte) error { return nil })
	return parseFilter(stored), err
}

// buildFilter scans a table whose file has no filter.
func (f tableFile) buildFilter(ctx context.Context) (*filter, error) {
	it, err := f.NewPointIter(ctx, sstable.IterOptions{
		Env:            f.env,
		ReaderProvider: sstable.MakeTrivialReaderProvider(f.Reader),
		BlobContext:    sstable.AssertNoBlobHandles,
	})
	if err != nil {
		return nil, err
	}
	w := FilterPolicy.NewWriter(pebble.TableFilter)
	for kv := it.First(); kv != nil && ctx.Err() == nil; kv = it.Next() {
		w.AddKey(kv.K.UserKey)
	}
	return parseFilter(bytes.Clone(w.Finish(nil))), errors.Join(ctx.Err(), it.Error(), it.Close())
}
