package tables

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
)

// Tables on users' disks have these bytes.
func TestCollectionsPropertyFormat(t *testing.T) {
	c := NewCollectionsCollector()
	for _, id := range []layout.ID{5, 5, 6, 306} {
		_ = c.AddPointKey(pebble.InternalKey{UserKey: layout.AppendRowKey(nil, id, row(0))}, nil)
	}
	_ = c.AddPointKey(pebble.InternalKey{UserKey: layout.AppendGarbageKey(nil, 7)}, nil)
	block, _ := c.FinishDataBlock(nil)
	table, _ := c.FinishTable(nil)
	if c.Name() != "repld.collections" || string(block) != "\x05\x01\xac\x02" || string(table) != "\x00" {
		t.Errorf("%s: % x for the block, % x for the table", c.Name(), block, table)
	}
}

// R14: the filter saves blocks, and hides no row, tombstone or range deletion.
func TestCollectionFilterChangesNoScan(t *testing.T) {
	const collections = 300
	f, rng := newFixture(t, 0, FilterPolicy), rand.New(rand.NewPCG(1, 2))
	start := func(id layout.ID) []byte { return layout.AppendRowKey(nil, id, nil) }
	scan := func(id layout.ID, filters []pebble.BlockPropertyFilter, read *uint64) (rows []string) {
		it, err := f.db.NewIter(&pebble.IterOptions{
			LowerBound: start(id), UpperBound: append(start(id), 0xff), PointKeyFilters: filters,
		})
		f.must(err)
		for ok := it.First(); ok; ok = it.Next() {
			rows = append(rows, string(it.Key())+string(it.Value()))
		}
		for ok := it.Last(); ok; ok = it.Prev() {
			rows = append(rows, string(it.Key())+string(it.Value()))
		}
		*read += it.Stats().InternalStats.BlockBytes
		f.must(it.Close())
		return rows
	}
	var all, filtered uint64
	for round := range 30 {
		f.commit(func(b *pebble.Batch) {
			for range 100 {
				id := layout.ID(1 + rng.IntN(1+rng.IntN(collections)))
				key := layout.AppendRowKey(nil, id, row(rng.IntN(10)))
				switch {
				case round%10 == 9: // a table without rows
					f.must(b.DeleteRange(start(id), start(id+1), nil))
				case rng.IntN(4) == 0:
					f.must(b.Delete(key, nil))
				default:
					f.must(b.Set(key, row(rng.Int()), nil))
				}
			}
		})
		f.flush()
		for id := layout.ID(1 + round%3); id <= collections; id += 3 {
			want := scan(id, nil, &all)
			if got := scan(id, new(CollectionFilter).Select(id), &filtered); !slices.Equal(got, want) {
				t.Fatalf("round %d, collection %d: got %q, want %q", round, id, got, want)
			}
		}
	}
	if filtered > all*9/10 {
		t.Errorf("%d bytes of blocks with the filter, %d without", filtered, all)
	}
}
