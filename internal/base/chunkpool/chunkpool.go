// Package chunkpool lends the buffers of requests and replies, so that an idle connection needs to
// keep none. Their capacities are powers of two. The garbage collector frees those that stay
// unused.
package chunkpool

import (
	"math/bits"
	"sync"
	"unsafe"
)

const (
	minShift = 9
	maxShift = 19
	// MaxSize is the capacity in bytes of the largest buffers that are pooled.
	MaxSize = 1 << maxShift
)

// pools holds pointers to first bytes, because putting a slice would allocate.
var pools [maxShift + 1]sync.Pool

func shiftOf(n int) int { return bits.Len(uint(max(n, 1<<minShift) - 1)) }

// Size returns the capacity of the buffer that [Get] returns for n.
func Size(n int) int {
	if n > MaxSize {
		return n
	}
	return 1 << shiftOf(n)
}

// Get returns an empty buffer for at least n bytes. Its spare capacity is not cleared.
func Get(n int) []byte {
	if n <= MaxSize {
		if first, ok := pools[shiftOf(n)].Get().(*byte); ok {
			return unsafe.Slice(first, Size(n))[:0]
		}
	}
	return make([]byte, 0, Size(n))
}

// Put takes back a buffer that nothing uses anymore. It ignores one whose capacity is not pooled.
func Put(b []byte) {
	if n := cap(b); n <= MaxSize && n == Size(n) {
		pools[shiftOf(n)].Put(unsafe.SliceData(b))
	}
}
