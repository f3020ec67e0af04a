package tables

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"repld/internal/kv/compactions"
)

// deletionsProperty is a table property with a [compactions.Sample] of the table's tombstones:
//
//	(uvarint length · key) ...
//
// It only decides when to compact. Older releases ignore it, and their tables lack it.
const deletionsProperty = "repld.deletions"

const (
	// maxWeighedBlock is the largest block that is read to weigh a row. Larger values have chunks.
	maxWeighedBlock = 2 << 20
	// maxWeighedBytes is how much is read for one sample. One of large rows ends early.
	maxWeighedBytes = 8 << 20
)

// NewDeletionsCollector returns the collector that [SampledDeletions] needs.
func NewDeletionsCollector() pebble.BlockPropertyCollector { return new(deletionsCollector) }

type deletionsCollector struct{ sample compactions.Sample }

// Name implements pebble.BlockPropertyCollector.
func (*deletionsCollector) Name() string { return deletionsProperty }

// AddPointKey implements pebble.BlockPropertyCollector.
func (c *deletionsCollector) AddPointKey(key pebble.InternalKey, _ []byte) error {
	if key.Kind() == pebble.InternalKeyKindDelete {
		c.sample.Add(key.UserKey)
	}
	return nil
}

// FinishTable implements pebble.BlockPropertyCollector.
func (c *deletionsCollector) FinishTable(b []byte) ([]byte, error) {
	for _, key := range c.sample.Keys {
		b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
	}
	return b, nil
}

// FinishDataBlock implements pebble.BlockPropertyCollector.
func (*deletionsCollector) FinishDataBlock(b []byte) ([]byte, error) { return b, nil }

// FinishIndexBlock implements pebble.BlockPropertyCollector.
func (*deletionsCollector) FinishIndexBlock(b []byte) ([]byte, error) { return b, nil }

// AddPrevDataBlockToIndexBlock implements pebble.BlockPropertyCollector.
func (*deletionsCollector) AddPrevDataBlockToIndexBlock() {}

// AddRangeKeys implements pebble.BlockPropertyCollector.
func (*deletionsCollector) AddRangeKeys(sstable.Span) error { return nil }

// SupportsSuffixReplacement implements pebble.BlockPropertyCollector.
func (*deletionsCollector) SupportsSuffixReplacement() bool { return false }

// AddCollectedWithSuffixReplacement implements pebble.BlockPropertyCollector.
func (*deletionsCollector) AddCollectedWithSuffixReplacement(_, _, _ []byte) error {
	return errors.ErrUnsupported
}

// SampledDeletions returns some of the keys that a table with these user properties deletes.
func SampledDeletions(properties map[string]string) (keys [][]byte) {
	b := []byte(properties[deletionsProperty])
	for b = b[min(1, len(b)):]; len(b) > 0; { // Pebble puts the collector's number first
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(len(b)-n) {
			break
		}
		keys, b = append(keys, b[n:][:size]), b[n:][size:]
	}
	return keys
}

// MeanDeletedBytes estimates how much of the tables a deletion of one of rows frees. If flushed is
// true, the versions below a tombstone count, and otherwise the newest one. It may wait for the
// disk. What it cannot read counts as nothing.
func (r *Reader) MeanDeletedBytes(ctx context.Context, rows [][]byte, flushed bool) int64 {
	listed := r.current.Load().spans
	if listed == nil {
		return 0
	}
	w := weighing{cursor: newCursor(r), flushed: flushed} // its buffers are too large for the pool
	w.maxBlock = maxWeighedBlock
	n := 0
	for ; n < len(rows) && w.read < maxWeighedBytes && ctx.Err() == nil; n++ {
		w.add(listed.at(rows[n]), rows[n])
	}
	return w.deleted / int64(max(n, 1))
}

// weighing is a call of [Reader.MeanDeletedBytes].
type weighing struct {
	*cursor
	flushed       bool
	read, deleted int64 // stored bytes
}

// add adds the deleted versions of row. list begins with the newest table.
func (w *weighing) add(list []*table, row []byte) {
	lacking, belowTombstone := askFilters(list, row), false
	for i, t := range list {
		if t.index == nil || lacking.has(i) {
			continue
		}
		e, found, _ := w.seek(t, row)
		if w.read += w.storedBytes; !found {
			continue
		}
		if !e.deleted && (belowTombstone || !w.flushed) {
			w.deleted += w.storedBytes * int64(len(row)+len(e.value)) / w.dataBytes
		}
		if !w.flushed {
			return
		}
		belowTombstone = belowTombstone || e.deleted
	}
}
