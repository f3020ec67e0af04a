//go:build !race

package tables

import "testing"

func TestReadTakesOneBlock(t *testing.T) {
	f := newFixture(t, 1<<30, FilterPolicy)
	f.fill(2000)
	rows := [][]byte{row(20), row(1000)}
	const runs = 100
	before := f.o.Files.Reads()
	allocations := testing.AllocsPerRun(runs-1, func() {
		for _, row := range rows {
			_, closer, _ := f.Get(row)
			f.must(closer.Close())
		}
	})
	if reads := f.o.Files.Reads() - before; reads > 2*runs || allocations > 0 {
		t.Errorf("%d reads and %v allocations for %d rows", reads, allocations, 2*runs)
	}
}
