package wal

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// A join mark precedes a frame that was written together with the previous frame, with no sync
// between them, as when a standby appends several frames at once. Recovery needs it to distinguish
// corruption before a durable frame from a torn write of which only a later frame reached the disk.
//
// The mark is a 64-byte header, followed if necessary by padding and a second copy of the header.
// The padding puts the second copy in the same disk sector as the frame's header, so that a frame
// never reaches the disk without its mark.
//
//	 0  magic "RPJ1"
//	 4  length of the whole mark, u32
//	 8  first LSN of the write, u64
//	16  first LSN of the following frame, u64
//	24  32 zero bytes
//	56  xxhash64 of bytes 0..55
const (
	joinMagic = "RPJ1"
	sector    = 512
)

type joinMark struct {
	size  int64 // length of the mark, including padding
	begin LSN   // first LSN of the write
	next  LSN   // first LSN of the frame after the mark
}

// joinMarkSize returns the size of a mark that starts at off.
func joinMarkSize(off int64) int64 {
	if off%sector+2*HeaderSize <= sector {
		return HeaderSize
	}
	pad := (sector - (off+HeaderSize)%sector) % sector
	return HeaderSize + pad + HeaderSize
}

// append appends the mark's bytes.
func (j joinMark) append(b []byte) []byte {
	var h [HeaderSize]byte
	copy(h[:], joinMagic)
	binary.LittleEndian.PutUint32(h[4:], uint32(j.size))
	binary.LittleEndian.PutUint64(h[8:], uint64(j.begin))
	binary.LittleEndian.PutUint64(h[16:], uint64(j.next))
	binary.LittleEndian.PutUint64(h[56:], xxhash.Sum64(h[:56]))
	b = append(b, h[:]...)
	if j.size == HeaderSize {
		return b
	}
	b = append(b, make([]byte, j.size-2*HeaderSize)...)
	return append(b, h[:]...)
}

// decodeJoinMark decodes one of the two headers of a mark.
func decodeJoinMark(b []byte) (joinMark, bool) {
	if len(b) < HeaderSize || string(b[:4]) != joinMagic || binary.LittleEndian.Uint64(b[56:]) != xxhash.Sum64(b[:56]) {
		return joinMark{}, false
	}
	j := joinMark{
		size:  int64(binary.LittleEndian.Uint32(b[4:])),
		begin: LSN(binary.LittleEndian.Uint64(b[8:])),
		next:  LSN(binary.LittleEndian.Uint64(b[16:])),
	}
	return j, j.size >= HeaderSize && j.size < 2*HeaderSize+sector && j.begin < j.next
}
