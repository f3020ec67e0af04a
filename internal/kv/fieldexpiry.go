package kv

import (
	"encoding/binary"
	"fmt"
	"time"
)

// fieldsTime reads a time before which no field of a hash expires, which stands behind the number of fields.
func fieldsTime(b []byte) (int64, error) {
	_, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+8 || b[n]&0x80 != 0 {
		return 0, fmt.Errorf("meta row of a hash: %w: no time of its fields", ErrCorrupt)
	}
	return int64(binary.BigEndian.Uint64(b[n:])), nil
}

// appendFieldExpiry appends the Pebble key of the row by which a hash is found when a field of it may have expired. All spaces have one index together.
func appendFieldExpiry(b []byte, at int64, row []byte) []byte {
	s, key := splitKeyRow(row)
	b = append(b, byte(RowFieldExpiry))
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	return append(append(b, byte(s)), key...)
}

// moveFieldExpiry keeps the index of fields that expire when a meta row gets another time, 0 = none.
func (p *payload) moveFieldExpiry(row []byte, was, is int64) {
	if was == is {
		return
	}
	if was != 0 {
		p.deleteRow(appendFieldExpiry(nil, was, row))
	}
	if is != 0 {
		p.setRow(appendFieldExpiry(nil, is, row), nil)
	}
}

func (op operation) checkFieldExpiry() error {
	if n := len(op.key); n <= expiryHead || n > expiryHead+1+MaxKeyBytes || op.key[1]&0x80 != 0 || op.key[expiryHead] >= spaces || len(op.value) > 0 {
		return badEffects("bad row of the index of fields that expire")
	}
	return nil
}

// DueHash is a hash of which a field may have expired.
type DueHash struct {
	Database int
	Key      []byte
}

// DueFields returns up to limit hashes of which a field may have expired at now, by the applied state, and that no record in flight has touched.
func (q *Sequencer) DueFields(now time.Time, limit int) (hashes []DueHash, err error) {
	if q.over.cleared != 0 {
		return nil, nil
	}
	names, err := q.due(&q.expiringFields, now, limit, func(name []byte) bool { return q.over.keys[string(appendKeyRow(nil, space(name[0]), name[1:]))] != nil })
	for _, name := range names {
		if db := q.places.database(space(name[0])); db >= 0 {
			hashes = append(hashes, DueHash{db, name[1:]})
		}
	}
	for _, p := range q.over.keys {
		if !p.deleted {
			q.fieldExpires(p.entry)
		}
	}
	return hashes, err
}

// fieldExpires notes when a field of what a key holds may expire.
func (q *Sequencer) fieldExpires(e Entry) {
	if e.Fields != 0 {
		q.expiringFields.soonest = min(q.expiringFields.soonest, e.Fields)
	}
}

// fieldTimes checks that the meta rows of hashes and the index of fields that expire agree.
type fieldTimes struct {
	keys, rows int64
	sum        uint64 // of the hashes of the rows that there should be, less that of those that there are
}

func (f *fieldTimes) meta(row []byte, e Entry) {
	if e.Fields != 0 {
		f.keys++
		f.sum += expiryHash(0, appendFieldExpiry(nil, e.Fields, row))
	}
}

func (f *fieldTimes) row(row []byte) {
	f.rows++
	f.sum -= expiryHash(0, row)
}

// end returns what is wrong, "" if nothing is.
func (f *fieldTimes) end() string {
	if f.keys == f.rows && f.sum == 0 {
		return ""
	}
	return fmt.Sprintf("index of fields that expire: %d rows for %d hashes, or other ones", f.rows, f.keys)
}

// FieldsExpire reports whether a field of any hash has a time to live. It pins the view.
func (v *ReadView) FieldsExpire() (bool, error) {
	if err := v.Pin(); err != nil {
		return false, err
	}
	it := v.s.scan(v.snap, rowRange{from: []byte{byte(RowFieldExpiry)}, to: []byte{byte(RowFieldExpiry) + 1}}, 1)
	some := it.Next()
	return some, it.Close()
}
