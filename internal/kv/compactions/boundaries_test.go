package compactions

import (
	"slices"
	"testing"
)

// Boundaries stay where they are while the level grows, and go when it shrinks.
func TestBoundaries(t *testing.T) {
	var b Boundaries
	update := func(tableBytes int64) (keys []byte) {
		var tables []Table
		for i := range byte(64) {
			tables = append(tables, Table{Range: Range{[]byte{i + 1}, []byte{i + 2}}, Level: 6, Bytes: tableBytes})
		}
		b.Update(tables)
		for key := b.After(nil); key != nil; key = b.After(key) {
			keys = append(keys, key[0])
		}
		return keys
	}
	small, again, large := update(4<<20), update(4<<20), update(12<<20)
	if len(small) < 6 || len(small) > 11 || !slices.Equal(small, again) || len(large) < 2*len(small) {
		t.Errorf("boundaries of 256 MiB: %v, then %v; of 768 MiB: %v", small, again, large)
	}
	for _, key := range small {
		if !slices.Contains(large, key) {
			t.Errorf("boundary %d is gone from %v", key, large)
		}
	}
	if tiny := update(64 << 10); len(tiny) > 0 {
		t.Errorf("boundaries of 4 MiB: %v", tiny)
	}
}
