package kv

import "testing"

// A compaction on a full disk has only the reserve, however small the memtables are.
func TestSmallStateHasSmallTables(t *testing.T) {
	for memtable := int64(2 << 20); memtable <= 32<<20; memtable *= 2 {
		o := Options{MemTableBytes: memtable}
		o.EnsureDefaults()
		p := pebbleOptions(o, newHealth(o))
		last := 1
		for size := p.LBaseMaxBytes; size < 600<<20; size *= 10 {
			last++
		}
		if size := p.TargetFileSizes[last]; size > 8<<20 {
			t.Errorf("with memtables of %d MiB, 600 MiB are in tables of %d MiB", memtable>>20, size>>20)
		}
	}
}

// Pebble adds a level once the tables exceed the base level. That would keep the deleted rows of a
// small cache for longer, whose tables reach nearly five times its size.
func TestSmallCacheHasOneLevel(t *testing.T) {
	const cache = 8 << 20
	o := Options{MemTableBytes: cache / 4}
	o.EnsureDefaults()
	if base := pebbleOptions(o, newHealth(o)).LBaseMaxBytes; base < 5*cache {
		t.Errorf("the base level holds %d MiB", base>>20)
	}
}
