package tables

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
)

// This also holds what hasCollection assumes about Pebble's encoding of block properties.
func TestPrefetchCoversExactlyTheBlocksOfACollection(t *testing.T) {
	const collections, rows = 20, 50
	for _, memory := range []int64{0, 1 << 20} {
		f := newFixture(t, memory, FilterPolicy)
		f.commit(func(b *pebble.Batch) {
			for id := layout.ID(2); id <= collections; id += 2 {
				for i := range rows {
					f.must(b.Set(layout.AppendRowKey(nil, id, row(i)), row(i), nil))
				}
			}
		})
		f.flush()
		f.refresh()
		c, spans := newCursor(f.Reader), f.current.Load().spans
		for id := layout.ID(1); id <= collections; id++ {
			want := map[*table]extent{}
			for i := 0; i < rows && id%2 == 0; i++ {
				key := layout.AppendRowKey(nil, id, row(i))
				in := spans.at(key)[0]
				handle, _, err := c.locate(in, key)
				f.must(err)
				e := want[in]
				e.include(handle)
				want[in] = e
			}
			s := Scan{Collection: id, From: layout.AppendRowKey(nil, id, nil), To: layout.AppendRowKey(nil, id, []byte{0xff})}
			for _, s.Reverse = range []bool{false, true} {
				for _, in := range f.loaded {
					if got := c.firstBlocks(in, s); got != want[in] {
						t.Errorf("%+v in %s: got %v, want %v", s, in.path, got, want[in])
					}
				}
			}
		}
	}
}
