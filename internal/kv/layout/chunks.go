package layout

import (
	"encoding/binary"
	"fmt"
)

const (
	// ChunkBits is log2 of the chunk size of new strings in state version 3.
	ChunkBits = 12
	// ChunkBitsV2 is log2 of the chunk size in version 2. No chunk is larger.
	ChunkBitsV2 = 16

	maxStringBytes = 512 << 20
)

// Chunking is the meta row of a TypeLargeString, without its ID.
type Chunking struct {
	Len    int   // length of the string
	Stored int   // number of chunk rows
	Bits   uint8 // log2 of the chunk size
	// Sparse is FlagSparse: chunks change in place, and bytes that no row holds are zeros. The last
	// byte of the string is always stored.
	Sparse bool
}

// Count returns the number of chunks, whether or not they are stored.
func (c Chunking) Count() int { return (c.Len + 1<<c.Bits - 1) >> c.Bits }

// ChunkLen returns how many bytes of the string belong to chunk i.
func (c Chunking) ChunkLen(i int) int { return min(1<<c.Bits, c.Len-i<<c.Bits) }

// Offset returns where in the string the named chunk begins.
func (c Chunking) Offset(name []byte) int { return ChunkIndex(name) << c.Bits }

// Fits reports whether a row of n bytes is valid as chunk i.
func (c Chunking) Fits(i, n int) bool {
	last := c.Count() - 1
	return i >= 0 && i <= last && (n == c.ChunkLen(i) || c.Sparse && i < last && n < c.ChunkLen(i))
}

// Join returns the string that consists of the given chunk rows.
func (c Chunking) Join(chunks []Effect) []byte {
	value := make([]byte, c.Len)
	for _, chunk := range chunks {
		if c.Fits(ChunkIndex(chunk.Name), len(chunk.Value)) {
			copy(value[c.Offset(chunk.Name):], chunk.Value)
		}
	}
	return value
}

// Encode returns the meta row of the string whose chunks have the given ID.
func (c Chunking) Encode(id ID) []byte {
	b := binary.AppendUvarint(id.Append([]byte{FlagRows}), uint64(c.Stored))
	if !c.Sparse {
		return binary.AppendUvarint(b, uint64(c.ChunkLen(c.Stored-1)))
	}
	b[0] |= FlagSparse
	return append(binary.AppendUvarint(b, uint64(c.Len)), c.Bits)
}

// DecodeChunking decodes a meta row that Entry.ParseCollectionHeader accepts.
func DecodeChunking(body []byte) (Chunking, error) {
	stored, rest := SplitElementCount(body)
	length, n := binary.Uvarint(rest)
	c := Chunking{Len: int(length), Stored: int(stored), Bits: ChunkBitsV2, Sparse: body[0]&FlagSparse != 0}
	ok := n > 0 && stored > 0 && stored <= maxStringBytes>>ChunkBits && length > 0 && length <= maxStringBytes
	switch {
	case ok && c.Sparse && len(rest) == n+1:
		c.Bits = rest[n]
		ok = c.Bits >= ChunkBits && c.Bits <= ChunkBitsV2 && c.Stored <= c.Count()
	case ok && !c.Sparse && len(rest) == n:
		c.Len += (c.Stored - 1) << c.Bits
		ok = c.Len <= maxStringBytes && c.Stored == c.Count()
	default:
		ok = false
	}
	if !ok {
		return Chunking{}, fmt.Errorf("meta row of a large string: %w: % x", ErrCorrupt, body)
	}
	return c, nil
}

// ChunkName returns the row name of chunk i.
func ChunkName(i int) []byte { return AppendChunkName(nil, i) }

// AppendChunkName appends the row name of chunk i.
func AppendChunkName(b []byte, i int) []byte {
	return binary.BigEndian.AppendUint32(append(b, NameChunk), uint32(i))
}

// ChunkIndex is the inverse of ChunkName. It returns -1 for any other name.
func ChunkIndex(name []byte) int {
	if len(name) != 5 || name[0] != NameChunk {
		return -1
	}
	return int(binary.BigEndian.Uint32(name[1:]))
}
