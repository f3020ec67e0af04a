package rdb

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// The limits of LZF, the compression of strings in RDB files.
const (
	lzfMarker      = 0xc3
	lzfMaxLiteral  = 32
	lzfMaxMatch    = 264
	lzfMaxDistance = 8192

	minCompressedBytes = 21 // as in Redis
	matchBytes         = 4  // of the shortest match that is looked for
	hashBits           = 12
)

// compressor writes what [reader.decompressLZF] reads.
type compressor struct {
	// seen has the last offset for each hash of matchBytes. It is not cleared between strings,
	// because each candidate is compared.
	seen [1 << hashBits]struct{ word, offset uint32 }
}

// appendText is like the function appendText, but compresses s if that saves space. A nil
// compressor never does.
func (c *compressor) appendText(b, s []byte) []byte {
	if c == nil || len(s) < minCompressedBytes || len(s) > maxDecompressedBytes {
		return appendText(b, s)
	}
	begin := len(b)
	b = c.appendLZF(slices.Grow(b, len(s)+len(s)/lzfMaxLiteral+1), s)
	packed := len(b) - begin
	head := append(make([]byte, 0, 16), lzfMarker)
	head = appendLength(appendLength(head, uint64(packed)), uint64(len(s)))
	if len(head)+packed >= len(s) {
		return appendText(b[:begin], s)
	}
	return slices.Insert(b, begin, head...)
}

func (c *compressor) appendLZF(b, s []byte) []byte {
	done := 0
	for at := 0; at+matchBytes <= len(s); {
		word := binary.LittleEndian.Uint32(s[at:])
		seen := &c.seen[(word*0x9e3779b1)>>(32-hashBits)]
		seenWord, from := seen.word, int(seen.offset)
		seen.word, seen.offset = word, uint32(at)
		// The words are compared first, because the processor cannot predict whether an offset from
		// an earlier string precedes at.
		if seenWord != word || from >= at || at-from > lzfMaxDistance ||
			binary.LittleEndian.Uint32(s[from:]) != word {
			at += 1 + min((at-done)/64, 32) // faster through data without matches
			continue
		}
		n := commonPrefix(s[at:min(at+lzfMaxMatch, len(s))], s[from:])
		b = appendBackReference(appendLiterals(b, s[done:at]), at-from, n)
		at += n
		done = at
	}
	return appendLiterals(b, s[done:])
}

// commonPrefix returns the number of bytes with which both begin. b must not be shorter than a.
func commonPrefix(a, b []byte) (n int) {
	for ; n+8 <= len(a); n += 8 {
		if diff := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); diff != 0 {
			return n + bits.TrailingZeros64(diff)/8
		}
	}
	for n < len(a) && a[n] == b[n] {
		n++
	}
	return n
}

func appendLiterals(b, s []byte) []byte {
	for run := range slices.Chunk(s, lzfMaxLiteral) {
		b = append(append(b, byte(len(run)-1)), run...)
	}
	return b
}

// appendBackReference writes 3 bits of the length, a further byte if these are all set, and 13 bits
// of the distance around that byte.
func appendBackReference(b []byte, distance, length int) []byte {
	distance--
	length -= 2
	b = append(b, byte(min(length, 7)<<5|distance>>8))
	if length >= 7 {
		b = append(b, byte(length-7))
	}
	return append(b, byte(distance))
}
