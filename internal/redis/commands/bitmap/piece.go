package bitmap

import (
	"encoding/binary"
	"math/bits"

	"repld/internal/kv"
)

// piece is the bits [from, to) of bytes, which begin at bit start of their string.
type piece struct {
	bytes           []byte
	start, from, to int64
}

// eachPiece calls fn with the pieces that make up the bits [from, to) of s, until fn returns false.
func eachPiece(s kv.String, from, to int64, fn func(piece) bool) error {
	return s.Each(int(from/8), int((to+7)/8), func(offset int, b []byte) bool {
		start := int64(offset) * 8
		return fn(piece{b, start, max(from-start, 0), min(to-start, int64(len(b))*8)})
	})
}

// count returns the number of bits that are set.
func (p piece) count() int64 {
	if p.from >= p.to {
		return 0
	}
	b := p.bytes[p.from/8 : (p.to+7)/8]
	before := bits.OnesCount8(b[0] &^ (0xff >> (p.from & 7)))
	after := bits.OnesCount8(b[len(b)-1] &^ (0xff << (-p.to & 7)))
	return int64(onesCount(b) - before - after)
}

// onesCount returns the number of bits that are set in b.
func onesCount(b []byte) int {
	n, b := onesInBlocks(b)
	for ; len(b) >= 8; b = b[8:] {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(b))
	}
	for _, c := range b {
		n += bits.OnesCount8(c)
	}
	return n
}

// find returns the position in the string of the first bit with the given value, or -1.
func (p piece) find(bit int64) int64 {
	skip := uint64(bit - 1) // the word that contains no such bit
	for at := p.from; at < p.to; {
		switch {
		case at&7 == 0 && p.to-at >= 64 && binary.LittleEndian.Uint64(p.bytes[at>>3:]) == skip:
			at += 64
		case int64(readBits(p.bytes, at, 1)) == bit:
			return p.start + at
		default:
			at++
		}
	}
	return -1
}
