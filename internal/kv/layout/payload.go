package layout

import (
	"encoding/binary"
	"slices"

	"repld/internal/base/largevalue"
)

const (
	// maxMovedBytes is the size up to which a payload grows by a copy. The slices that were handed
	// out keep each earlier copy alive, so a larger one continues in another block.
	maxMovedBytes = 64 << 10
	// blockBytes is the size of such a block. An operation above an eighth of it has its own.
	blockBytes = 512 << 10
	// growthSlack leaves room for the small operations that follow a large one.
	growthSlack = 256
	// opOverhead bounds the kind and the two lengths of an operation.
	opOverhead = 1 + 2*binary.MaxVarintLen32
)

// Payload collects the operations of a record, for an [Encoder]. Slices returned by its methods
// stay valid while it grows, because its memory is only appended to.
type Payload struct {
	Buf []byte // the current block
	N   uint32 // the number of operations

	full      [][]byte // the blocks before Buf; no operation spans two
	fullBytes int
	spare     []byte // the unused end of one of them

	notes     [][]byte // encoded; see NoteMember
	noteBytes int
}

// Reset empties the payload, and gives it memory to start with.
func (p *Payload) Reset(buf []byte) { *p = Payload{Buf: buf[:0]} }

// Len returns the size of the operations and notes.
func (p *Payload) Len() int { return p.fullBytes + len(p.Buf) + p.noteBytes }

// Reserve makes room for n more bytes in the current block.
func (p *Payload) Reserve(n int) {
	if cap(p.Buf)-len(p.Buf) < n {
		p.grow(n)
	}
}

func (p *Payload) grow(n int) {
	if p.full == nil && len(p.Buf) <= maxMovedBytes {
		p.Buf = largevalue.Grow(p.Buf, max(n, len(p.Buf))+growthSlack)
		return
	}
	p.full = append(p.full, slices.Clip(p.Buf))
	p.fullBytes += len(p.Buf)
	if rest := p.Buf[len(p.Buf):]; cap(rest) > cap(p.spare) {
		p.spare = rest
	}
	switch {
	case cap(p.spare) >= n:
		p.Buf, p.spare = p.spare, nil
	case n > blockBytes/8:
		p.Buf = make([]byte, 0, n)
	default:
		p.Buf = make([]byte, 0, blockBytes)
	}
}

// Operations yields each operation with its encoding, in the order in which they were added.
func (p *Payload) Operations(yield func(Operation, []byte) bool) {
	for i := range len(p.full) + 1 {
		block := p.Buf
		if i < len(p.full) {
			block = p.full[i]
		}
		for len(block) > 0 {
			op, rest, _ := NextOperation(block) // p encoded it, so it is valid
			if !yield(op, block[:len(block)-len(rest)]) {
				return
			}
			block = rest
		}
	}
}

func (p *Payload) beginOp(kind byte, keyLen, valueLen int) {
	p.Reserve(opOverhead + keyLen + valueLen)
	p.N++
	p.Buf = binary.AppendUvarint(append(p.Buf, kind), uint64(keyLen))
}

// last returns the last n bytes.
func (p *Payload) last(n int) []byte { return slices.Clip(p.Buf[len(p.Buf)-n:]) }

// SetMeta writes a meta row. It returns its key and its encoded value within the payload.
func (p *Payload) SetMeta(typ Type, row, value []byte, expireAt int64) (k, stored []byte) {
	n := metaLen(value, expireAt)
	p.beginOp(KindSet, len(row), n)
	p.Buf = append(p.Buf, row...)
	k = p.last(len(row))
	p.Buf = AppendMeta(binary.AppendUvarint(p.Buf, uint64(n)), typ, value, expireAt)
	return k, p.last(n)
}

// SetRow writes a row. It returns the copies of row and value within the payload.
func (p *Payload) SetRow(row, value []byte) (k, v []byte) {
	p.beginOp(KindSet, len(row), len(value))
	p.Buf = append(p.Buf, row...)
	k = p.last(len(row))
	p.Buf = largevalue.Append(binary.AppendUvarint(p.Buf, uint64(len(value))), value)
	return k, p.last(len(value))
}

// DeleteRow deletes a row. It returns the copy of row within the payload.
func (p *Payload) DeleteRow(row []byte) []byte {
	p.beginOp(KindDelete, len(row), 0)
	p.Buf = append(p.Buf, row...)
	return p.last(len(row))
}

// DeleteRows removes all rows of a collection.
func (p *Payload) DeleteRows(id ID) {
	from, to := AppendRowKey(nil, id, nil), AppendRowKey(nil, id+1, nil)
	p.appendEncoded(appendRangeDelete(nil, string(from), string(to)))
}

// SetExpiry writes the expiry index row for a meta row.
func (p *Payload) SetExpiry(expireAt int64, row []byte) {
	p.beginOp(KindSet, 8+len(row), 0)
	p.Buf = AppendExpiryRow(p.Buf, expireAt, row)
	p.Buf = append(p.Buf, 0)
}

func (p *Payload) DeleteExpiry(expireAt int64, row []byte) {
	p.beginOp(KindDelete, 8+len(row), 0)
	p.Buf = AppendExpiryRow(p.Buf, expireAt, row)
}

func (p *Payload) DeleteAllKeys() { p.appendEncoded(appendRangeDelete(nil, clearFrom, clearTo)) }

func appendRangeDelete(b []byte, from, to string) []byte {
	b = append(binary.AppendUvarint(append(b, KindRangeDelete), uint64(len(from))), from...)
	return append(binary.AppendUvarint(b, uint64(len(to))), to...)
}
