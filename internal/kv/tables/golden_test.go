package tables

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
)

// The golden table has three rows for each of the collections 200, 400, … 4000.
func TestGoldenTable(t *testing.T) {
	const golden = "../../../test/golden/tables/collections.sst"
	f := newFixture(t, 0, FilterPolicy)
	f.must(vfs.CopyAcrossFS(vfs.Default, golden, f.o.Files, "golden.sst"))
	f.must(f.db.Ingest(t.Context(), []string{"golden.sst"}))

	// The scans have no bounds, so they return every row of the blocks that the filter selects.
	for id := layout.ID(100); id <= 4100; id += 100 {
		it, err := f.db.NewIter(&pebble.IterOptions{PointKeyFilters: new(CollectionFilter).Select(id)})
		f.must(err)
		rows := map[layout.ID]int{}
		for ok := it.First(); ok; ok = it.Next() {
			owner, _, _ := layout.SplitRowKey(it.Key())
			rows[owner]++
		}
		f.must(it.Close())
		if stored := id%200 == 0; (stored && rows[id] != 3) || (!stored && len(rows) > 0) {
			t.Errorf("the blocks of collection %d have the rows %v", id, rows)
		}
	}
}
