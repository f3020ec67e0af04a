package kv

import (
	"fmt"
	"time"

	"repld/internal/kv/layout"
)

// ExpiringHash identifies a hash that may have expired fields.
type ExpiringHash struct {
	Database int
	Key      []byte
}

// ExpiringHashes returns up to limit hashes of the applied state that may have expired fields at
// now. They include hashes that a record in flight changes, because a busy hash always has one.
func (q *Sequencer) ExpiringHashes(now time.Time, limit int) (hashes []ExpiringHash, err error) {
	if q.overlay.cleared != 0 {
		limit = 0
	}
	database := func(name []byte) int { return q.mapping.Database(layout.KeyspaceID(name[0])) }
	names, err := q.scanExpired(&q.work.fields, now, limit, func(name []byte) bool { return database(name) >= 0 })
	for _, name := range names {
		hashes = append(hashes, ExpiringHash{database(name), name[1:]})
	}
	for p := range q.overlay.keys.all {
		q.work.trackFields(&p.change)
	}
	return hashes, err
}

// CountFieldTTL adds a field that gets a TTL to [Backlog.Added].
func (t *Txn) CountFieldTTL() { t.work.fieldTTLs++ }

// fieldTTLChecker checks that the meta rows of hashes match the field expiry index.
type fieldTTLChecker struct {
	keys, rows int64
	sum        uint64 // checksums of the expected index rows minus those of the actual rows
}

func (f *fieldTTLChecker) addMeta(row []byte, e Entry) {
	if e.FieldExpireAt != 0 {
		f.keys++
		f.sum += expiryHash(0, layout.AppendFieldExpiry(nil, e.FieldExpireAt, row))
	}
}

func (f *fieldTTLChecker) addIndexRow(row []byte) {
	f.rows++
	f.sum -= expiryHash(0, row)
}

// problem describes the mismatch, or returns "" if there is none.
func (f *fieldTTLChecker) problem() string {
	if f.keys == f.rows && f.sum == 0 {
		return ""
	}
	return fmt.Sprintf("field expiry index does not match the hashes: %d index rows, %d hashes with field TTLs", f.rows, f.keys)
}

// HasFieldTTLs reports whether any hash has a field with a TTL. It pins the view.
func (v *ReadView) HasFieldTTLs() (bool, error) {
	if err := v.Pin(); err != nil {
		return false, err
	}
	it := v.scan(rowRange{from: []byte{byte(layout.RowFieldExpiry)}, to: []byte{byte(layout.RowFieldExpiry) + 1}}, 1)
	some := it.Next()
	return some, it.Close()
}
