package cache

import (
	"bytes"
	"fmt"
	"testing"
)

func TestReadCacheResize(t *testing.T) {
	const keys = 10_000
	c := NewReadCache(4 << 20)
	for _, limit := range []int{1 << 20, 4 << 20, 2 << 20} {
		c.Resize(int64(limit))
		value := func(i int) []byte { return fmt.Appendf(nil, "%0500d", limit+i) }
		for i := range keys {
			c.Put(metaRow(i), value(i), true, c.Version())
		}
		held := 0
		for i := range keys {
			got, _, known := c.Get(metaRow(i), nil)
			if held += len(got); known && !bytes.Equal(got, value(i)) {
				t.Fatalf("key %d has the value %s", i, got)
			}
		}
		if held > limit || held < limit/2 {
			t.Errorf("a cache of %d bytes holds %d", limit, held)
		}
	}
}
