// Package chunkpool lends the buffers of requests and replies, so that an idle connection needs to
// keep none, and a large reply leaves no garbage. The garbage collector frees those that stay
// unused.
//
// Capacities up to 512 KiB are powers of two. Larger ones count against the memory budget, so they
// have eight steps from one power to the next, and exceed the need by less than an eighth.
package chunkpool

import (
	"math/bits"
	"sync"
	"unsafe"
)

const (
	minShift    = 9
	coarseShift = 19 // of the largest capacity that only doubles the one before it
	maxShift    = 22
	stepsShift  = 3 // of the number of steps between larger powers
	// MaxSize is the capacity in bytes of the largest buffers that are pooled.
	MaxSize = 1 << maxShift
)

// pools holds pointers to first bytes, because putting a slice would allocate.
var pools [coarseShift + 1 + (maxShift-coarseShift)<<stepsShift]sync.Pool

// class returns the index in pools and the capacity for n, which is at most MaxSize.
func class(n int) (index, size int) {
	shift := bits.Len(uint(max(n, 1<<minShift) - 1))
	if shift <= coarseShift {
		return shift, 1 << shift
	}
	below := shift - 1
	step := 1 << (below - stepsShift)
	steps := (n - 1<<below + step - 1) / step
	return coarseShift + (below-coarseShift)<<stepsShift + steps, 1<<below + steps*step
}

// Size returns the capacity of the buffer that [Get] returns for n.
func Size(n int) int {
	if n > MaxSize {
		return n
	}
	_, size := class(n)
	return size
}

// Get returns an empty buffer for at least n bytes. Its spare capacity is not cleared.
func Get(n int) []byte {
	if n > MaxSize {
		return make([]byte, 0, n)
	}
	index, size := class(n)
	if first, ok := pools[index].Get().(*byte); ok {
		return unsafe.Slice(first, size)[:0]
	}
	return make([]byte, 0, size)
}

// Put takes back a buffer that nothing uses anymore. It ignores one whose capacity is not pooled.
func Put(b []byte) {
	if cap(b) > MaxSize {
		return
	}
	if index, size := class(cap(b)); size == cap(b) {
		pools[index].Put(unsafe.SliceData(b))
	}
}
