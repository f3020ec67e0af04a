package tables

import (
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"

	"repld/internal/kv/layout"
	"repld/internal/kv/nowait"
)

// maxPrefetchBytes is the length after which a prefetch takes no further block of a table. The scan
// may need only its first row.
const maxPrefetchBytes = 24 << 10

// Scan describes a scan of the rows in [From, To).
type Scan struct {
	Collection layout.ID // that has all these rows, or 0
	From, To   []byte
	Reverse    bool
}

func (s Scan) start() []byte {
	if s.Reverse {
		return s.To
	}
	return s.From
}

// Prefetch starts one read in each table, for the first blocks that a scan needs. It never waits
// for the disk, and leaves the goroutine's [nowait] mode blocking.
func (r *Reader) Prefetch(s Scan) {
	v := r.current.Load()
	if v.spans == nil {
		return
	}
	nowait.Set(true)
	defer nowait.Set(false)
	c := r.cursors.Get().(*cursor)
	defer r.cursors.Put(c)
	for _, t := range v.spans.at(s.start()) {
		if e := c.firstBlocks(t, s); e.to > e.from {
			r.o.Files.PrefetchOpenTable(t.path, int64(e.from), int64(e.to-e.from))
		}
	}
}

// extent is the bytes [from, to) of a table.
type extent struct{ from, to uint64 }

func (e *extent) include(h block.Handle) {
	if e.to == 0 || h.Offset < e.from {
		e.from = h.Offset
	}
	e.to = max(e.to, h.Offset+h.Length+block.TrailerLen)
}

// firstBlocks returns the blocks of t with which a scan begins, as far as its index is in memory.
func (c *cursor) firstBlocks(t *table, s Scan) (e extent) {
	addBlock := func(_ int, h block.HandleWithProperties) bool {
		if s.Collection != 0 && !hasCollection(h.Props, s.Collection) {
			return true
		}
		e.include(h.Handle)
		return e.to-e.from < maxPrefetchBytes
	}
	addPartition := func(i int, h block.HandleWithProperties) bool {
		if partitions := t.partitions.Load(); partitions != nil {
			return c.walkIndex(&(*partitions)[i], s, addBlock)
		}
		partition, err := c.read(t, h.Handle, blockkind.Index, colblk.InitIndexBlockMetadata)
		if err != nil {
			return false
		}
		defer partition.Release()
		return c.walkIndex(block.CastMetadata[colblk.IndexBlockDecoder](partition.BlockMetadata()), s, addBlock)
	}
	switch {
	case t.index == nil:
	case t.partitioned:
		c.walkIndex(t.index, s, addPartition)
	default:
		c.walkIndex(t.index, s, addBlock)
	}
	return e
}

// walkIndex calls visit for the entries that overlap a scan, in its order, until it returns false.
// It reports whether the scan goes on beyond this index block.
func (c *cursor) walkIndex(d *colblk.IndexBlockDecoder, s Scan, visit func(int, block.HandleWithProperties) bool) bool {
	var it colblk.IndexIter
	it.InitWithDecoder(c.r.sstable.Comparer, d, block.NoTransforms)
	for ok := it.SeekGE(s.start()) || (s.Reverse && it.Last()); ok; {
		h, err := it.BlockHandleWithProperties()
		switch {
		case err != nil || it.SeparatorLT(s.From) || !visit(it.RowIndex(), h):
			return false
		case s.Reverse:
			ok = it.Prev()
		case it.SeparatorLT(s.To):
			ok = it.Next()
		default:
			return false
		}
	}
	return true
}

// hasCollection reports whether the properties of a data block list a collection. Each is encoded
// as collector u8 · uvarint length · value, and collectionsProperty is that of collector 0.
func hasCollection(properties []byte, id layout.ID) bool {
	if len(properties) == 0 || properties[0] != 0 {
		return false
	}
	length, n := binary.Uvarint(properties[1:])
	if n <= 0 || length > uint64(len(properties)-1-n) {
		return false
	}
	filter := CollectionFilter{id: id}
	has, _ := filter.Intersects(properties[1+n:][:length]) // never fails
	return has
}
