// Package striped provides counters that many processors can change at once.
//
// An atomic variable that several processors write moves between their caches with every write, so
// together they make no more changes per second than one does. A striped variable has one part per
// stripe, each in a cache line of its own. A goroutine writes to one part, and the rare reader
// adds them up.
package striped

import (
	"sync/atomic"
	"unsafe"
)

// Stripes is the number of parts of a striped variable.
const Stripes = 1 << stripeBits

const stripeBits = 4

// Stripe selects a part of a striped variable. Any stripe gives correct results.
type Stripe uint8

// Here returns a stripe for the calling goroutine. It is derived from the address of the stack, so
// it rarely changes and usually differs between goroutines.
func Here() Stripe {
	const smallestStack, goldenRatio = 8 << 10, 0x9e3779b97f4a7c15
	var local byte
	return Stripe(uint64(uintptr(unsafe.Pointer(&local))) / smallestStack * goldenRatio >> (64 - stripeBits))
}

// paddedCount fills a cache line.
type paddedCount struct {
	atomic.Uint64
	_ [56]byte
}

// Counter is a sum. The zero value is 0.
type Counter struct{ parts [Stripes]paddedCount }

// Add adds n.
func (c *Counter) Add(n uint64) { c.parts[Here()].Add(n) }

// Load returns the sum. It includes every Add that has returned.
func (c *Counter) Load() (sum uint64) {
	for i := range c.parts {
		sum += c.parts[i].Load()
	}
	return sum
}

// Reset sets the counter to 0, and returns what it has removed.
func (c *Counter) Reset() (sum uint64) {
	for i := range c.parts {
		sum += c.parts[i].Swap(0)
	}
	return sum
}
