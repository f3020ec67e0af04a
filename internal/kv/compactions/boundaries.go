package compactions

import (
	"bytes"
	"slices"
	"sort"
	"sync/atomic"
)

const (
	// L0 and the level below it are divided into about maxPieces pieces of at least minPieceBytes.
	// Two pieces fit into the default disk reserve.
	minPieceBytes = 16 << 20
	maxPieces     = 24
)

// Boundaries are keys at which flushes and compactions end a table. Pebble ends the tables of each
// flush at other keys, so they overlap in a chain, and a compaction takes all of L0 and of the
// level below. That needs the level's space twice, and is lost at a restart. With the same
// boundaries for every flush, a compaction takes one piece. The zero value has no boundaries.
type Boundaries struct{ keys atomic.Pointer[[][]byte] }

func (b *Boundaries) load() [][]byte {
	if keys := b.keys.Load(); keys != nil {
		return *keys
	}
	return nil
}

// After returns the first boundary after key, or nil.
func (b *Boundaries) After(key []byte) []byte {
	keys := b.load()
	if i := sort.Search(len(keys), func(i int) bool { return bytes.Compare(keys[i], key) > 0 }); i < len(keys) {
		return keys[i]
	}
	return nil
}

// Update divides the pieces that have grown, and keeps all other boundaries. It joins small pieces
// only if there are too many: one that compactions have just emptied will fill again.
func (b *Boundaries) Update(tables []Table) {
	if sum(tables, Everything).Bytes < minPieceBytes {
		b.keys.Store(nil)
		return
	}
	base := baseLevel(tables)
	tables = slices.DeleteFunc(slices.Clone(tables), func(t Table) bool { return t.Level > base })
	slices.SortFunc(tables, func(a, b Table) int { return bytes.Compare(a.From, b.From) })
	surplus := len(b.load()) - maxPieces
	target := max(minPieceBytes, sum(tables, Everything).Bytes/maxPieces)
	var keys [][]byte
	var size int64 // since the last boundary
	for _, end := range append(slices.Clone(b.load()), Everything.To) {
		n := sort.Search(len(tables), func(i int) bool { return bytes.Compare(tables[i].From, end) >= 0 })
		left := sum(tables[:n], Everything).Bytes
		divide := size+left > 3*target/2
		for i, t := range tables[:n] {
			isNew := i == 0 || !bytes.Equal(t.From, tables[i-1].From)
			if divide && isNew && size >= 3*target/4 && left >= target/2 {
				keys, size = append(keys, bytes.Clone(t.From)), 0
			}
			size, left = size+t.Bytes, left-t.Bytes
		}
		if tables = tables[n:]; size < target/4 && surplus > 0 {
			surplus--
		} else if !bytes.Equal(end, Everything.To) {
			keys, size = append(keys, end), 0
		}
	}
	b.keys.Store(&keys)
}

// baseLevel returns the first level below L0 that has tables, or 0.
func baseLevel(tables []Table) (base int) {
	for _, t := range tables {
		if t.Level > 0 && (base == 0 || t.Level < base) {
			base = t.Level
		}
	}
	return base
}
