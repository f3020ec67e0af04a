package wal

import (
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/s2"

	"repld/internal/base/bulk"
)

// Package s2 takes a payload in one piece, and Go cannot stop it before the end: of 400 MB no other goroutine would run for a second. Its format needs no such thing: behind the length stand operations, one
// behind the other, that refer to what they have made so far. So those of several pieces, each compressed by itself, are those of the whole, and any decoder reads them.

// largePiece is what is compressed without a stop, in some 10 ms. What repeats itself from one piece to the next is not found.
const largePiece = 8 << 20

// encodeLarge compresses a payload in pieces, nil as soon as it turns out that it hardly shrinks.
func encodeLarge(raw []byte) []byte {
	out := binary.AppendUvarint(make([]byte, 0, len(raw)), uint64(len(raw)))
	scratch := make([]byte, s2.MaxEncodedLen(largePiece))
	for done := 0; done < len(raw); {
		n := min(largePiece, len(raw)-done)
		b := s2.Encode(scratch, raw[done:done+n])
		_, length := binary.Uvarint(b)
		done += n
		if b = b[length:]; len(out)+len(b) > cap(out) || len(out)+len(b) > done/32*31 {
			return nil
		}
		out = append(out, b...)
	}
	return out
}

// decodeLarge is s2.Decode into raw, which has the right length, for payloads of any version.
func decodeLarge(h Header, stored, raw []byte) ([]byte, error) {
	_, n := binary.Uvarint(stored) // checked by s2.DecodedLen
	if !decodeOperations(raw, stored[n:]) {
		return nil, fmt.Errorf("%w: frame at LSN %d: %w", ErrCorrupt, h.First, s2.ErrCorrupt)
	}
	return raw, nil
}

// decodeOperations fills dst by the operations of src: github.com/klauspost/compress/blob/master/s2/README.md#format. Numbers are little endian. The lower two bits of the first byte tell the kind:
//
//	0  literal   length-1 in the upper six bits, or, if those are 60 to 63, in as many bytes less 59 that follow
//	1  copy      offset: 3 bits and a byte; length-4 in 3 bits. Offset 0 repeats the last one, and then lengths of 5 to 7 say how many bytes, less 4, hold a longer one
//	2  copy      length-1 in the upper six bits, offset in 2 bytes
//	3  copy      the same, offset in 4 bytes
func decodeOperations(dst, src []byte) bool {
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
			bulk.Append(dst[:at], src[:length])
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
		for from, end := at-offset, at+length; at < end; { // twice as much each time, where it overlaps
			at += copy(dst[at:end], dst[from:at])
		}
	}
	return at == len(dst)
}
