package kv

import (
	"fmt"
	"time"

	"repld/internal/kv/layout"
)

// ExpiringHash identifies a hash that may have expired fields.
type DueHash struct {
	Database int
	Key      []byte
}

// ExpiringHashes returns up to limit hashes of the applied state that may have expired fields at
// now. It skips hashes that a record in flight has changed.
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

// trackFieldExpiry lowers the earliest known field expiry time to that of e.
func (q *Sequencer) fieldExpires(e Entry) {
	if e.Fields != 0 {
		q.expiringFields.soonest = min(q.expiringFields.soonest, e.Fields)
	}
}

// fieldTTLChecker checks that the meta rows of hashes match the field expiry index.
type fieldTimes struct {
	keys, rows int64
	sum        uint64 // checksums of the expected index rows minus those of the actual rows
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

// problem describes the mismatch, or returns "" if there is none.
func (f *fieldTimes) end() string {
	if f.keys == f.rows && f.sum == 0 {
		return ""
	}
	return fmt.Sprintf("field expiry index does not match the hashes: %d index rows, %d hashes with field TTLs", f.rows, f.keys)
}

// HasFieldTTLs reports whether any hash has a field with a TTL. It pins the view.
func (v *ReadView) FieldsExpire() (bool, error) {
	if err := v.Pin(); err != nil {
		return false, err
	}
	it := v.s.scan(v.snap, rowRange{from: []byte{byte(layout.RowFieldExpiry)}, to: []byte{byte(layout.RowFieldExpiry) + 1}}, 1)
	some := it.Next()
	return some, it.Close()
}
