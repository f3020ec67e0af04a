package layout

import "encoding/binary"

// PayloadHead is the space reserved before the operations for their count, a uvarint.
const PayloadHead = binary.MaxVarintLen32

// Payload builds an effects payload. Slices returned by its methods stay valid while the payload
// grows, because their backing array is only appended to.
type Payload struct {
	Buf []byte
	N   uint32
}

func (p *Payload) Reset(buf []byte) {
	p.Buf = append(buf[:0], make([]byte, PayloadHead)...)
	p.N = 0
}

func (p *Payload) beginOp(kind byte, keyLen int) {
	p.N++
	p.Buf = append(p.Buf, kind)
	p.Buf = binary.AppendUvarint(p.Buf, uint64(keyLen))
}

// SetMeta writes a meta row. It returns the copies of row and value within the payload.
func (p *Payload) SetMeta(typ Type, row, value []byte, expireAt int64) (k, v []byte) {
	p.beginOp(KindSet, len(row))
	p.Buf = append(p.Buf, row...)
	end := len(p.Buf)
	k = p.Buf[end-len(row) : end : end]
	p.Buf = binary.AppendUvarint(p.Buf, uint64(metaLen(value, expireAt)))
	p.Buf = AppendMeta(p.Buf, typ, value, expireAt)
	end = len(p.Buf)
	return k, p.Buf[end-len(value) : end : end]
}

// SetRow writes a row. It returns the copies of row and value within the payload.
func (p *Payload) SetRow(row, value []byte) (k, v []byte) {
	k = p.DeleteRow(row)
	p.Buf[len(p.Buf)-len(row)-uvarintLen(uint64(len(row)))-1] = KindSet
	p.Buf = binary.AppendUvarint(p.Buf, uint64(len(value)))
	p.Buf = append(p.Buf, value...)
	end := len(p.Buf)
	return k, p.Buf[end-len(value) : end : end]
}

// DeleteRow deletes a row. It returns the copy of row within the payload.
func (p *Payload) DeleteRow(row []byte) []byte {
	p.beginOp(KindDelete, len(row))
	p.Buf = append(p.Buf, row...)
	end := len(p.Buf)
	return p.Buf[end-len(row) : end : end]
}

// DeleteRows removes all rows of a collection.
func (p *Payload) DeleteRows(id ID) {
	from, to := AppendRowKey(nil, id, nil), AppendRowKey(nil, id+1, nil)
	p.beginOp(KindRangeDelete, len(from))
	p.Buf = append(p.Buf, from...)
	p.Buf = append(p.Buf, byte(len(to)))
	p.Buf = append(p.Buf, to...)
}

// SetExpiry writes the expiry index row for a meta row.
func (p *Payload) SetExpiry(expireAt int64, row []byte) {
	p.beginOp(KindSet, 8+len(row))
	p.Buf = AppendExpiryRow(p.Buf, expireAt, row)
	p.Buf = append(p.Buf, 0)
}

func (p *Payload) DeleteExpiry(expireAt int64, row []byte) {
	p.beginOp(KindDelete, 8+len(row))
	p.Buf = AppendExpiryRow(p.Buf, expireAt, row)
}

func (p *Payload) DeleteAllKeys() {
	p.beginOp(KindRangeDelete, len(clearFrom))
	p.Buf = append(p.Buf, clearFrom...)
	p.Buf = append(p.Buf, byte(len(clearTo)))
	p.Buf = append(p.Buf, clearTo...)
}

// Finish returns the complete payload, including the key count if it changed. It returns nil if
// there are no operations.
func (p *Payload) Finish(count int64, changed bool) []byte {
	if p.N == 0 {
		return nil
	}
	b, n := p.Buf, p.N
	if changed {
		n++
		b = append(b, KindSet, byte(len(CountRow)))
		b = append(b, CountRow...)
		b = append(b, countLen)
		b = binary.BigEndian.AppendUint64(b, uint64(count))
	}
	start := PayloadHead - uvarintLen(uint64(n))
	binary.PutUvarint(b[start:], uint64(n))
	p.Buf = b[:len(p.Buf)] // retain the array if append has grown it
	return b[start:]
}
