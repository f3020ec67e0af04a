package cache

import (
	"bytes"
	"fmt"
	"testing"

	"repld/internal/kv/layout"
)

func TestReadCacheResize(t *testing.T) {
	const keys = 10_000
	c := NewReadCache(4 << 20)
	for _, limit := range []int{1 << 20, 4 << 20, 2 << 20} {
		c.Resize(int64(limit))
		value := func(i int) []byte { return fmt.Appendf(nil, "%0500d", limit+i) }
		for i := range keys {
			c.Put(0, fmt.Append(nil, i), layout.Entry{Type: layout.TypeString, Value: value(i)}, c.Version())
		}
		held := 0
		for i := range keys {
			e, known := c.Get(0, fmt.Append(nil, i), nil)
			if held += len(e.Value); known && !bytes.Equal(e.Value, value(i)) {
				t.Fatalf("key %d has the value %s", i, e.Value)
			}
		}
		if held > limit || held < limit/2 {
			t.Errorf("a cache of %d bytes holds %d", limit, held)
		}
	}
}
