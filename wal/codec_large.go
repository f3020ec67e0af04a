package wal

import (
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/s2"

	"repld/internal/base/largevalue"
)

// Package s2 processes a payload in one call that the Go runtime cannot preempt, so a 400 MB
// payload would stall all other goroutines for a second. The format does not require that: a block
// is a length followed by operations that refer only to earlier output. The operations of
// independently compressed chunks can therefore be concatenated into one block that any S2 decoder
// reads.

// compressChunkBytes is how much is compressed without preemption, which takes about 10 ms. Matches
// across chunks are not found.
const compressChunkBytes = 8 << 20

// encodeLarge compresses a payload in chunks, and appends it to dst. It returns nil as soon as the
// payload turns out to be nearly incompressible.
func encodeLarge(dst, raw []byte) []byte {
	out := binary.AppendUvarint(dst, uint64(len(raw)))
	scratch := make([]byte, s2.MaxEncodedLen(min(compressChunkBytes, len(raw))))
	for done := 0; done < len(raw); {
		n := min(compressChunkBytes, len(raw)-done)
		//lint:ignore SA1019 S2 is part of the log's format
		b := s2.Encode(scratch, raw[done:done+n])
		_, length := binary.Uvarint(b)
		b = b[length:]
		done += n
		if len(out)-len(dst)+len(b) > done/32*31 {
			return nil
		}
		if cap(out)-len(out) < len(b) { // expect the rest to compress a little worse
			rest := float64(len(raw)-done) * min(1, 1.05*float64(len(b))/float64(n))
			out = largevalue.Grow(out, len(b)+int(rest)+HeaderSize)
		}
		out = append(out, b...)
	}
	return out
}

// decodeLarge is a preemptible s2.Decode. It reads payloads written by any version, chunked or not.
// raw must have the decoded length.
func decodeLarge(h Header, stored, raw []byte) ([]byte, error) {
	_, n := binary.Uvarint(stored) // checked by s2.DecodedLen
	if !decodeS2Ops(raw, stored[n:]) {
		return nil, fmt.Errorf("%w: frame at LSN %d: %w", ErrCorrupt, h.First, s2.ErrCorrupt)
	}
	return raw, nil
}

// decodeS2Ops executes the S2 operations in src and reports whether they fill dst exactly. See
// github.com/klauspost/compress/blob/master/s2/README.md#format. Numbers are little endian. The low
// two bits of an operation's first byte give its kind:
//
//	0  literal  length-1 in the upper six bits; a value v of 60 to 63 means that length-1
//	            is in the next v-59 bytes
//	1  copy     offset in 3 bits and one byte, length-4 in 3 bits; offset 0 repeats the last
//	            offset, and then a value v of 5 to 7 means a longer length in v-4 bytes
//	2  copy     length-1 in the upper six bits, offset in 2 bytes
//	3  copy     length-1 in the upper six bits, offset in 4 bytes
func decodeS2Ops(dst, src []byte) bool {
	number := func(bytes int) (v int, ok bool) {
		if len(src) < bytes {
			return 0, false
		}
		for i := range bytes {
			v |= int(src[i]) << (8 * i)
		}
		src = src[bytes:]
		return v, true
	}
	at, offset := 0, 0
	for len(src) > 0 {
		tag := int(src[0])
		src = src[1:]
		length, ok := 1+tag>>2, true
		switch tag & 3 {
		case 0:
			if length > 60 {
				length, ok = number(length - 60)
				length++
			}
			if !ok || length > len(src) || length > len(dst)-at {
				return false
			}
			largevalue.Append(dst[:at], src[:length])
			at, src = at+length, src[length:]
			continue
		case 1:
			length = tag >> 2 & 7
			var low int
			if low, ok = number(1); low|tag&0xe0 != 0 {
				offset = tag&0xe0<<3 | low
			} else if more := length - 4; ok && more > 0 {
				length, ok = number(more)
				length += [...]int{4, 1 << 8, 1 << 16}[more-1]
			}
			length += 4
		case 2:
			offset, ok = number(2)
		case 3:
			offset, ok = number(4)
		}
		if !ok || offset <= 0 || offset > at || length > len(dst)-at {
			return false
		}
		for from, end := at-offset, at+length; at < end; { // an overlapping copy doubles each time
			at += copy(dst[at:end], dst[from:at])
		}
	}
	return at == len(dst)
}
