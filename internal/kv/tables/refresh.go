package tables

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"repld/wal"
)

// Refresh adopts Pebble's current tables. flushed is an LSN up to which all commits were in tables
// before the call. Of a new table, it reads only the index, the filter and the range deletions. A
// table that it cannot read is left to Pebble until the next call.
func (r *Reader) Refresh(ctx context.Context, db *pebble.DB, flushed wal.LSN) error {
	levels, err := db.SSTables()
	if err != nil {
		return err
	}
	slices.Reverse(levels[0]) // Pebble lists L0 from the oldest table
	var list []*table
	loaded := map[pebble.TableNum]*table{}
	for _, info := range slices.Concat(levels...) {
		if err := ctx.Err(); err != nil {
			return err
		}
		t := r.loaded[info.FileNum]
		if t == nil || t.index == nil {
			t = r.newTable(ctx, info)
		}
		list = append(list, t)
		loaded[info.FileNum] = t
	}
	r.loaded = loaded
	r.fillMemory(ctx, list)
	r.publish(newSpans(list), flushed)
	return nil
}

func (r *Reader) newTable(ctx context.Context, info pebble.SSTableInfo) *table {
	t := &table{
		keyRange: keyRange{bytes.Clone(info.Smallest.UserKey), bytes.Clone(info.Largest.UserKey)},
		path:     r.o.Files.PathJoin(r.o.Dir, info.BackingSSTNum.String()+".sst"),
	}
	if !info.Largest.IsExclusiveSentinel() {
		t.to = append(t.to, 0)
	}
	if !info.Virtual {
		t.index = load(ctx, r, t, tableFile.readOutline)
	}
	return t
}

// fillMemory divides [Options.MaxBytes]. Filters come first, because they save reads of the disk,
// and upper levels before lower ones, because more reads pass them.
func (r *Reader) fillMemory(ctx context.Context, list []*table) {
	list = slices.DeleteFunc(slices.Clone(list), func(t *table) bool { return t.index == nil })
	room := r.o.MaxBytes
	for _, t := range list {
		room -= t.indexBytes
	}
	scanned := false
	for _, t := range list {
		keepIfFits(&t.filter, t.filterBytes, &room, func() *filter {
			switch {
			case t.filterBlock.Length > 0:
				return load(ctx, r, t, tableFile.readFilter)
			case t.searchesUntilScan.Load() > 0:
				return nil
			case scanned: // publish in between, or the recent writes would pile up
				r.o.WantRefresh()
				return nil
			}
			built := load(ctx, r, t, tableFile.buildFilter)
			scanned = built != nil
			return built
		})
	}
	for _, t := range list {
		if t.partitioned {
			keepIfFits(&t.partitions, t.partitionBytes, &room, func() *partitions {
				return load(ctx, r, t, tableFile.readPartitions)
			})
		}
	}
	r.bytes.Store(r.o.MaxBytes - room)
}

// keepIfFits loads or drops a part of a table, and subtracts what it keeps from room.
func keepIfFits[T any](part *atomic.Pointer[T], size int64, room *int64, load func() *T) {
	switch {
	case size > *room:
		part.Store(nil)
	case part.Load() == nil:
		part.Store(load())
	}
	if part.Load() != nil {
		*room -= size
	}
}
