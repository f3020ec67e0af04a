package tables

import (
	"bytes"
	"sort"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
)

// FilterPolicy has about one false positive in a hundred. A Reader also reads filters with another
// number of bits for each row.
const FilterPolicy = bloom.FilterPolicy(10)

// table is what a Reader knows about one table file.
type table struct {
	keyRange
	path     string
	checksum block.ChecksumType

	// index locates the data blocks or, if partitioned is true, the partitions that do. It is nil
	// if the table could not be loaded.
	index       *colblk.IndexBlockDecoder
	partitioned bool
	deletions   []rangeDeletion // ascending and disjoint
	filterBlock block.Handle    // zero in the last level of a state that 0.4.0 has written

	// These parts are nil unless they fit in memory.
	filter     atomic.Pointer[filter]
	partitions atomic.Pointer[partitions]

	indexBytes, filterBytes, partitionBytes int64

	searchesUntilScan atomic.Int64 // fruitless ones, if the file has no filter
}

// partitions is the lower level of a table's index.
type partitions []colblk.IndexBlockDecoder

// rangeDeletion deletes the table's rows with a lower sequence number, and those of older tables.
type rangeDeletion struct {
	keyRange
	seqNum pebble.SeqNum
}

// deletedBefore returns the sequence number of the table's newest range deletion over row, or 0.
func (t *table) deletedBefore(row []byte) pebble.SeqNum {
	i := sort.Search(len(t.deletions), func(i int) bool {
		return bytes.Compare(row, t.deletions[i].to) < 0
	})
	if i < len(t.deletions) && t.deletions[i].contains(row) {
		return t.deletions[i].seqNum
	}
	return 0
}
