package cache

import (
	"testing"

	"repld/internal/kv/layout"
)

func TestUsedMemoryStaysTouched(t *testing.T) {
	const size = 16 << 20
	c := NewReadCache(size)
	empty := c.Untouched()
	c.Put(0, []byte("k"), layout.Entry{Type: layout.TypeString, Value: make([]byte, 1000)}, c.Version())
	used := c.Untouched()
	c.invalidateAll()
	c.Resize(size / 2)
	c.Resize(size)
	if empty < size/2 || used > empty-1000 || c.Untouched() != used {
		t.Errorf("untouched bytes: %d at first, %d with an entry, %d without it", empty, used, c.Untouched())
	}
}
