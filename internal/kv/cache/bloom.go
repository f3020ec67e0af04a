package cache

import (
	"hash/maphash"
	"math/bits"
	"runtime"
	"sync/atomic"
)

// KeyFilter is a Bloom filter of the meta rows in Pebble. It rejects most lookups of missing keys,
// for which Pebble would search every level and read a block. Such lookups are common: each new key
// makes one, and a job queue about six per job. There are no false negatives.
//
// The filter cannot grow or forget deleted keys, so it is rebuilt from time to time. Writes
// continue meanwhile: the scan finds every key that exists throughout it, and all other keys are
// added when they are written.
//
// The zero value rejects nothing. It is safe for concurrent use, with one Rebuild at a time.
type KeyFilter struct {
	arrays atomic.Pointer[filterArrays]
}

type filterArrays struct {
	current *bitArray // nil before the first rebuild
	next    *bitArray // nil unless a rebuild is running
}

// bitArray sets four bits within one word for each key. The false positive rate is about 1 in 200
// with two bytes per key, and 1 in 30 with one.
type bitArray struct {
	seed  maphash.Seed
	words []atomic.Uint64
}

func (a *bitArray) locate(row []byte) (word *atomic.Uint64, mask uint64) {
	h := maphash.Bytes(a.seed, row)
	at, _ := bits.Mul64(h, uint64(len(a.words)))
	return &a.words[at], 1<<(h&63) | 1<<(h>>6&63) | 1<<(h>>12&63) | 1<<(h>>18&63)
}

func (a *bitArray) add(row []byte) {
	if a != nil {
		word, mask := a.locate(row)
		word.Or(mask)
		runtime.KeepAlive(a)
	}
}

func (f *KeyFilter) load() filterArrays {
	if a := f.arrays.Load(); a != nil {
		return *a
	}
	return filterArrays{}
}

// DefinitelyAbsent reports whether the row is known not to be in Pebble.
func (f *KeyFilter) DefinitelyAbsent(row []byte) bool {
	a := f.load().current
	if a == nil {
		return false
	}
	word, mask := a.locate(row)
	absent := word.Load()&mask != mask
	runtime.KeepAlive(a)
	return absent
}

// Add adds a row. It must be called before the row is written to Pebble.
func (f *KeyFilter) Add(row []byte) {
	a := f.load()
	a.current.add(row)
	a.next.add(row)
}

// Bytes returns the size of the filter.
func (f *KeyFilter) Bytes() int64 {
	if a := f.load().current; a != nil {
		return 8 * int64(len(a.words))
	}
	return 0
}

// Rebuild replaces the filter with one of the given size, unless walk fails. walk must find all
// existing rows, including those that were added before the call and are still being written.
func (f *KeyFilter) Rebuild(bytes int64, walk func(found func(row []byte)) error) error {
	current, next := f.load().current, &bitArray{seed: maphash.MakeSeed()}
	next.words = offHeap[atomic.Uint64](next, max(bytes/8, 1))
	f.arrays.Store(&filterArrays{current, next})
	err := walk(next.add)
	if err == nil {
		current = next
	}
	f.arrays.Store(&filterArrays{current: current})
	return err
}
