package cache

import "math/bits"

// readCacheIndex is the hash table of one shard of a [ReadCache]. It starts small and doubles as
// keys are added. At its full size, each of the first keys would make another page resident, and
// emptying it would write them all.
//
// It doubles in place, one bucket for each added key, so no reader waits for a whole table. Bucket
// i is split into 2i and 2i+1, from the last to the first:
//
//	| not split yet | unused | split |
//	0            unsplit  2×unsplit  len(buckets)
//
// A split overwrites both buckets, so unused memory may contain anything.
type readCacheIndex struct {
	buckets []readCacheBucket // its capacity is initial times a power of two
	initial int
	unsplit int
	added   int // keys since the last reset
}

const (
	// An empty index has fewer than maxInitialBuckets.
	maxInitialBuckets = 256
	// The index doubles at growthLoad keys per bucket, when hardly any bucket is full.
	growthLoad = 6
)

// indexSizes returns the initial and the final size of an index with at most limit buckets.
func indexSizes(limit int64) (initial, final int64) {
	doublings := bits.Len64(uint64(limit / maxInitialBuckets))
	initial = limit >> doublings
	return initial, initial << doublings
}

func (x *readCacheIndex) reset() {
	*x = readCacheIndex{buckets: x.buckets[:x.initial], initial: x.initial}
	clear(x.buckets)
}

// position returns the bucket that a hash has once all buckets are split.
func (x *readCacheIndex) position(hash uint64) uint64 {
	at, _ := bits.Mul64(hash, uint64(len(x.buckets)))
	return at
}

func (x *readCacheIndex) bucket(hash uint64) *readCacheBucket {
	at := x.position(hash)
	if at/2 < uint64(x.unsplit) {
		at /= 2
	}
	return &x.buckets[at]
}

// grow makes room for one more key, which may move any slot. hashOf returns the hash of a slot's
// key, or false if the slot has no entry.
func (x *readCacheIndex) grow(hashOf func(readCacheSlot) (uint64, bool)) {
	x.added++
	if x.unsplit == 0 {
		n := len(x.buckets)
		if n == cap(x.buckets) || x.added < n*growthLoad {
			return
		}
		x.buckets = x.buckets[:2*n]
		x.unsplit = n
	}
	x.unsplit--
	var halves [2]readCacheBucket
	var filled [2]int
	for _, slot := range x.buckets[x.unsplit] {
		if hash, ok := hashOf(slot); ok {
			half := x.position(hash) % 2
			halves[half][filled[half]] = slot
			filled[half]++
		}
	}
	copy(x.buckets[2*x.unsplit:], halves[:])
}
