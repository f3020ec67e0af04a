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
	small, again, large := update(2<<20), update(2<<20), update(6<<20)
	if len(small) < 6 || len(small) > 11 || !slices.Equal(small, again) || len(large) < 2*len(small) {
		t.Errorf("boundaries of 128 MiB: %v, then %v; of 384 MiB: %v", small, again, large)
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

// tablesFrom returns n tables of 2 MiB, each with one key, from the key first on.
func tablesFrom(level int, first, n uint16) (tables []Table) {
	for i := first; i < first+n; i++ {
		key := []byte{1, byte(i >> 8), byte(i), 0}
		tables = append(tables, Table{Range: Range{key[:3], key}, Level: level, Bytes: 2 << 20})
	}
	return tables
}

// A piece must fit on a full disk, also where the level below L0 is empty at the moment.
func TestBoundariesDivideL0(t *testing.T) {
	var b Boundaries
	lower := slices.Concat(tablesFrom(5, 0, 1), tablesFrom(6, 0, 64))
	l0 := slices.Concat(tablesFrom(0, 0, 64), tablesFrom(0, 0, 64))
	b.Update(slices.Concat(l0, lower))
	b.Update(lower) // compactions have emptied L0
	pieces := map[string]int64{}
	for _, table := range l0 {
		pieces[string(b.After(table.From))] += table.Bytes
	}
	for end, size := range pieces {
		if size > 3*minPieceBytes/2 {
			t.Errorf("the piece before %q has %d MiB", end, size>>20)
		}
	}
}

func TestBoundariesFollowAscendingKeys(t *testing.T) {
	var b Boundaries
	for i := range uint16(100) {
		b.Update(tablesFrom(0, 64*i, 64))
	}
	if n := len(b.load()); n > 2*maxPieces {
		t.Errorf("%d boundaries", n)
	}
}
