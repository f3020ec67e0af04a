package layout

import (
	"bytes"
	"encoding/binary"
	"slices"

	"repld/internal/base/largevalue"
)

// maxRetainedParts limits the scratch space that an Encoder keeps for the next record.
const maxRetainedParts = 4096

// Encoder turns a [Payload] into the payload of a record. It copies no operation: its result is a
// list of parts, which are valid until the next call and as long as the Payload's memory.
type Encoder struct {
	parts      [][]byte
	ops        []encodedOp
	head, tail []byte
}

// encodedOp is an operation in the memory of a Payload.
type encodedOp struct {
	key []byte // the row's key
	op  []byte // the whole operation
}

// EncodeV1 returns p as a KindEffects payload, including the key count if it changed.
func (e *Encoder) EncodeV1(p *Payload, count int64, changed bool) [][]byte {
	n := p.N
	if e.tail = e.tail[:0]; changed {
		e.tail = AppendSystemRowOp(e.tail, CountRow, uint64(count))
		n++
	}
	e.head = binary.AppendUvarint(e.head[:0], uint64(n))
	e.parts = append(append(e.parts[:0], e.head), p.full...)
	e.parts = append(e.parts, p.Buf, e.tail)
	return e.parts
}

// EncodeV2 returns p as a KindEffects2 payload. system appends the operations on system rows, and
// returns their number.
func (e *Encoder) EncodeV2(p *Payload, notes [][]byte, system func([]byte) ([]byte, int)) [][]byte {
	ranges, rows := e.netEffects(p)
	var systemOps int
	e.tail, systemOps = system(e.tail[:0])
	n := len(notes) + len(p.notes) + len(ranges) + len(rows) + systemOps
	e.head = binary.AppendUvarint(e.head[:0], uint64(n))
	for _, note := range notes {
		e.head = append(binary.AppendUvarint(append(e.head, kindNote), uint64(len(note))), note...)
	}
	e.parts = append(slices.Grow(e.parts[:0], n+2), e.head)
	e.parts = append(append(e.parts, p.notes...), ranges...)
	for _, row := range rows {
		e.parts = append(e.parts, row.op)
	}
	e.parts = append(e.parts, e.tail)
	return e.parts
}

// netEffects returns the range deletions of p that count, and the last operation on each row, in
// the order of the rows.
func (e *Encoder) netEffects(p *Payload) (ranges [][]byte, rows []encodedOp) {
	clear(e.ops)
	ops := slices.Grow(e.ops[:0], int(p.N))
	cleared := 0 // the operations before the last Clear
	for op, encoded := range p.Operations {
		switch {
		case op.Kind != KindRangeDelete:
			ops = append(ops, encodedOp{op.Key, encoded})
		case string(op.Key) == clearFrom:
			ranges = ranges[:0]
			for _, r := range clearRanges {
				ranges = append(ranges, appendRangeDelete(nil, r[0], r[1]))
			}
			cleared = len(ops)
		default:
			ranges = append(ranges, encoded)
		}
	}
	e.ops = ops
	if cleared > 0 {
		ops = append(slices.DeleteFunc(ops[:cleared], encodedOp.isUserData), ops[cleared:]...)
	}
	slices.SortStableFunc(ops, func(x, y encodedOp) int { return bytes.Compare(x.key, y.key) })
	rows = ops[:0]
	for i := range ops {
		if i+1 == len(ops) || !bytes.Equal(ops[i].key, ops[i+1].key) {
			rows = append(rows, ops[i])
		}
	}
	return ranges, rows
}

// isUserData reports whether a Clear removes the row.
func (o encodedOp) isUserData() bool {
	c := RowClass(o.key[0])
	return c != RowSystem && c != RowResult && c != RowResultExpiry && c != RowScript
}

// Compact moves p to new memory without its superseded operations. The result of EncodeV2 stays the
// same, and EncodeV1 must not be used afterwards.
func (e *Encoder) Compact(p *Payload) {
	ranges, rows := e.netEffects(p)
	*p = Payload{notes: p.notes, noteBytes: p.noteBytes}
	if len(ranges) > 0 {
		if first, _, _ := NextOperation(ranges[0]); string(first.Key) == clearFrom {
			p.DeleteAllKeys()
			ranges = ranges[len(clearRanges):]
		}
	}
	for _, op := range ranges {
		p.appendEncoded(op)
	}
	for _, row := range rows {
		p.appendEncoded(row.op)
	}
	e.Release()
}

// Release drops the references to the last payload.
func (e *Encoder) Release() {
	if max(cap(e.parts), cap(e.ops), cap(e.head)) > maxRetainedParts {
		*e = Encoder{}
	}
	clear(e.parts)
	clear(e.ops)
	e.parts, e.ops = e.parts[:0], e.ops[:0]
}

func (p *Payload) appendEncoded(op []byte) {
	p.Reserve(len(op))
	p.N++
	p.Buf = largevalue.Append(p.Buf, op)
}
