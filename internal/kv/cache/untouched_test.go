package cache

import (
	"testing"
)

func TestUsedMemoryStaysTouched(t *testing.T) {
	const size = 16 << 20
	c := NewReadCache(size)
	empty := c.Untouched()
	c.Put(metaRow(0), make([]byte, 1000), true, c.Version())
	used := c.Untouched()
	c.invalidateAll()
	c.Resize(size / 2)
	c.Resize(size)
	if empty < size/2 || used > empty-1000 || c.Untouched() != used {
		t.Errorf("untouched bytes: %d at first, %d with an entry, %d without it", empty, used, c.Untouched())
	}
	c.Put(metaRow(0), make([]byte, 1000), true, c.Version())
	c.Release()
	if _, _, known := c.Get(metaRow(0), nil); known || c.Untouched() != empty {
		t.Errorf("after a release, %d of %d bytes are untouched; hit: %t", c.Untouched(), empty, known)
	}
}
