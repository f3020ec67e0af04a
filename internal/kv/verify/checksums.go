package verify

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// readSize is large enough to make system calls rare, and fits into the processor's cache.
const readSize = 256 << 10

// Checksums checks the checksum of every block of a table in one sequential read. Unlike [Table],
// it decompresses only the blocks that locate the others.
func Checksums(ctx context.Context, fs vfs.FS, path string, o sstable.ReaderOptions) error {
	return withTable(ctx, fs, path, o, func(f vfs.File, r *sstable.Reader) error {
		layout, err := r.Layout()
		if err != nil {
			return err
		}
		end := layout.Footer.Offset // the reader has checked the footer
		in := bufio.NewReaderSize(io.NewSectionReader(f, 0, int64(end)), int(min(end, readSize)))
		var at uint64
		var buf []byte
		for _, h := range sortedBlocks(layout) {
			if err := ctx.Err(); err != nil {
				return err
			}
			size := h.Length + block.TrailerLen
			if h.Offset < at || h.Offset > end || h.Length > end || h.Offset+size > end {
				return fmt.Errorf("block %d/%d overlaps another or the footer", h.Offset, h.Length)
			}
			if _, err := in.Discard(int(h.Offset - at)); err != nil {
				return err
			}
			buf = slices.Grow(buf[:0], int(size))[:size]
			if _, err := io.ReadFull(in, buf); err != nil {
				return err
			}
			if err := block.ValidateChecksum(r.BlockReader().ChecksumType(), buf, h); err != nil {
				return err
			}
			at = h.Offset + size
		}
		return nil
	})
}

// sortedBlocks returns the blocks of a table in the order of the file.
func sortedBlocks(l *sstable.Layout) []block.Handle {
	all := slices.Concat(l.Index, l.ValueBlock, []block.Handle{
		l.TopIndex, l.RangeDel, l.RangeKey, l.ValueIndex, l.Properties, l.MetaIndex, l.BlobReferenceIndex,
	})
	all = slices.Grow(all, len(l.Data)+len(l.Filter))
	for _, b := range l.Data {
		all = append(all, b.Handle)
	}
	for _, b := range l.Filter {
		all = append(all, b.Handle)
	}
	all = slices.DeleteFunc(all, func(h block.Handle) bool { return h == block.Handle{} })
	slices.SortFunc(all, func(a, b block.Handle) int { return cmp.Compare(a.Offset, b.Offset) })
	return all
}
