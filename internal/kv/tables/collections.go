package tables

import (
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"repld/internal/kv/layout"
)

// collectionsProperty is a block property that lists the collections of which a data block has rows
// or tombstones. Pebble stores it in the index. Without it, a scan reads a block of every sublevel
// only to find that the collection is not there.
//
//	uvarint ...  the ascending IDs, each as the difference from the previous one or from 0
//	00           any collection; for index blocks and tables
//
// Pebble searches all blocks of a table that lacks the property, and older releases ignore it.
const (
	collectionsProperty = "repld.collections"
	anyCollection       = 0
)

// NewCollectionsCollector returns the collector that [CollectionFilter] needs.
func NewCollectionsCollector() pebble.BlockPropertyCollector { return new(collectionsCollector) }

type collectionsCollector struct {
	block   []byte
	last    layout.ID // in block
	inTable bool
}

// Name implements pebble.BlockPropertyCollector.
func (*collectionsCollector) Name() string { return collectionsProperty }

// AddPointKey implements pebble.BlockPropertyCollector.
func (c *collectionsCollector) AddPointKey(key pebble.InternalKey, _ []byte) error {
	id, _, ok := layout.SplitRowKey(key.UserKey)
	if ok && id != c.last && layout.RowClass(key.UserKey[0]) == layout.RowCollection {
		c.block = binary.AppendUvarint(c.block, uint64(id-c.last))
		c.last, c.inTable = id, true
	}
	return nil
}

// FinishDataBlock implements pebble.BlockPropertyCollector.
func (c *collectionsCollector) FinishDataBlock(b []byte) ([]byte, error) {
	b = append(b, c.block...)
	c.block, c.last = c.block[:0], 0
	return b, nil
}

// FinishIndexBlock implements pebble.BlockPropertyCollector.
func (*collectionsCollector) FinishIndexBlock(b []byte) ([]byte, error) {
	return append(b, anyCollection), nil
}

// FinishTable implements pebble.BlockPropertyCollector.
func (c *collectionsCollector) FinishTable(b []byte) ([]byte, error) {
	if c.inTable {
		b = append(b, anyCollection)
	}
	return b, nil
}

// AddPrevDataBlockToIndexBlock implements pebble.BlockPropertyCollector.
func (*collectionsCollector) AddPrevDataBlockToIndexBlock() {}

// AddRangeKeys implements pebble.BlockPropertyCollector. A state has no range keys.
func (*collectionsCollector) AddRangeKeys(sstable.Span) error { return nil }

// SupportsSuffixReplacement implements pebble.BlockPropertyCollector.
func (*collectionsCollector) SupportsSuffixReplacement() bool { return false }

// AddCollectedWithSuffixReplacement implements pebble.BlockPropertyCollector.
func (*collectionsCollector) AddCollectedWithSuffixReplacement(_, _, _ []byte) error {
	return errors.ErrUnsupported
}

// CollectionFilter lets an iterator whose bounds lie within one collection skip all other blocks.
type CollectionFilter struct {
	id      layout.ID
	filters [2]pebble.BlockPropertyFilter // Pebble appends one of its own
}

// Select returns the iterator's PointKeyFilters, which point into f.
func (f *CollectionFilter) Select(id layout.ID) []pebble.BlockPropertyFilter {
	f.id, f.filters[0] = id, f
	return f.filters[:1]
}

// Name implements pebble.BlockPropertyFilter.
func (*CollectionFilter) Name() string { return collectionsProperty }

// Intersects implements pebble.BlockPropertyFilter.
func (f *CollectionFilter) Intersects(property []byte) (bool, error) {
	var id layout.ID
	for len(property) > 0 && id < f.id {
		step, n := binary.Uvarint(property)
		if step == anyCollection { // also if it is malformed
			return true, nil
		}
		id, property = id+layout.ID(step), property[n:]
	}
	return id == f.id, nil
}

// SyntheticSuffixIntersects implements pebble.BlockPropertyFilter.
func (f *CollectionFilter) SyntheticSuffixIntersects(property, _ []byte) (bool, error) {
	return f.Intersects(property)
}
