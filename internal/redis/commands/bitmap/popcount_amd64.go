package bitmap

import "golang.org/x/sys/cpu"

// onesInBlocks counts the bits that are set in a prefix of b, and returns the rest. Compiled Go
// tests for the POPCNT instruction before each use, which costs more than the count.
func onesInBlocks(b []byte) (n int, rest []byte) {
	const block, maxCall = 32, 64 << 10 // assembly cannot be preempted
	for cpu.X86.HasPOPCNT && len(b) >= block {
		size := min(len(b), maxCall) &^ (block - 1)
		n += popcount(b[:size])
		b = b[size:]
	}
	return n, b
}

// popcount requires that len(b) is a positive multiple of 32.
//
//go:noescape
func popcount(b []byte) int
