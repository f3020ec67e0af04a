package kv

import "encoding/binary"

// payloadHead is room in front of the operations for the largest uvarint of their number.
const payloadHead = binary.MaxVarintLen32

// payload builds an effects payload. Slices that its methods return stay valid while the payload grows: the array
// they lie in is only ever appended to.
type payload struct {
	buf []byte
	n   uint32
}

func (p *payload) reset(buf []byte) {
	p.buf = append(buf[:0], make([]byte, payloadHead)...)
	p.n = 0
}

func (p *payload) op(kind byte, keyLen int) {
	p.n++
	p.buf = append(p.buf, kind)
	p.buf = binary.AppendUvarint(p.buf, uint64(keyLen))
}

// setMeta writes a meta row and returns the copies of it and of value that lie in the payload.
func (p *payload) setMeta(typ Type, row, value []byte, expireAt int64) (k, v []byte) {
	p.op(kindSet, len(row))
	p.buf = append(p.buf, row...)
	end := len(p.buf)
	k = p.buf[end-len(row) : end : end]
	p.buf = binary.AppendUvarint(p.buf, uint64(metaLen(value, expireAt)))
	p.buf = appendMeta(p.buf, typ, value, expireAt)
	end = len(p.buf)
	return k, p.buf[end-len(value) : end : end]
}

// setRow writes a row and returns the copies of it that lie in the payload.
func (p *payload) setRow(row, value []byte) (k, v []byte) {
	k = p.deleteRow(row)
	p.buf[len(p.buf)-len(row)-uvarintLen(uint64(len(row)))-1] = kindSet
	p.buf = binary.AppendUvarint(p.buf, uint64(len(value)))
	p.buf = append(p.buf, value...)
	end := len(p.buf)
	return k, p.buf[end-len(value) : end : end]
}

// deleteRow removes a row and returns the copy of its key that lies in the payload.
func (p *payload) deleteRow(row []byte) []byte {
	p.op(kindDelete, len(row))
	p.buf = append(p.buf, row...)
	end := len(p.buf)
	return p.buf[end-len(row) : end : end]
}

// deleteRows removes all rows of a collection.
func (p *payload) deleteRows(id ID) {
	from, to := appendRow(nil, id, nil), appendRow(nil, id+1, nil)
	p.op(kindRangeDelete, len(from))
	p.buf = append(p.buf, from...)
	p.buf = append(p.buf, byte(len(to)))
	p.buf = append(p.buf, to...)
}

// setExpiry notes when the key of a meta row expires.
func (p *payload) setExpiry(expireAt int64, row []byte) {
	p.op(kindSet, 8+len(row))
	p.buf = appendExpiryRow(p.buf, expireAt, row)
	p.buf = append(p.buf, 0)
}

func (p *payload) deleteExpiry(expireAt int64, row []byte) {
	p.op(kindDelete, 8+len(row))
	p.buf = appendExpiryRow(p.buf, expireAt, row)
}

func (p *payload) clear() {
	p.op(kindRangeDelete, len(clearFrom))
	p.buf = append(p.buf, clearFrom...)
	p.buf = append(p.buf, byte(len(clearTo)))
	p.buf = append(p.buf, clearTo...)
}

// finish returns the whole payload, with the number of keys if it changed; nil if there is nothing in it.
func (p *payload) finish(count int64, changed bool) []byte {
	if p.n == 0 {
		return nil
	}
	b, n := p.buf, p.n
	if changed {
		n++
		b = append(b, kindSet, byte(len(countRow)))
		b = append(b, countRow...)
		b = append(b, countLen)
		b = binary.BigEndian.AppendUint64(b, uint64(count))
	}
	start := payloadHead - uvarintLen(uint64(n))
	binary.PutUvarint(b[start:], uint64(n))
	p.buf = b[:len(p.buf)] // keeps a grown array
	return b[start:]
}
