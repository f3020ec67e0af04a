package kv

import (
	"fmt"
	"time"

	"repld/internal/kv/layout"
)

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
	names, err := q.due(&q.expiringFields, now, limit, func(name []byte) bool {
		return q.flying(layout.AppendKeyRow(nil, layout.Space(name[0]), name[1:]))
	})
	for _, name := range names {
		if db := q.places.Database(layout.Space(name[0])); db >= 0 {
			hashes = append(hashes, DueHash{db, name[1:]})
		}
	}
	for p := range q.over.keys.all {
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
		f.sum += expiryHash(0, layout.AppendFieldExpiry(nil, e.Fields, row))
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
	return fmt.Sprintf("field expiry index does not match the hashes: %d index rows, %d hashes with field TTLs", f.rows, f.keys)
}

// FieldsExpire reports whether a field of any hash has a time to live. It pins the view.
func (v *ReadView) FieldsExpire() (bool, error) {
	if err := v.Pin(); err != nil {
		return false, err
	}
	it := v.s.scan(v.snap, rowRange{from: []byte{byte(layout.RowFieldExpiry)}, to: []byte{byte(layout.RowFieldExpiry) + 1}}, 1)
	some := it.Next()
	return some, it.Close()
}
