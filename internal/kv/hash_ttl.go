package kv

import (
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
func (q *Evaluator) ExpiringHashes(now time.Time, limit int) (hashes []ExpiringHash, err error) {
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

// HasFieldTTLs reports whether any hash has a field with a TTL. It pins the view.
func (v *ReadView) HasFieldTTLs() (bool, error) {
	if err := v.Pin(); err != nil {
		return false, err
	}
	it := v.scan(rowRange{from: []byte{byte(layout.RowFieldExpiry)}, to: []byte{byte(layout.RowFieldExpiry) + 1}}, 1)
	some := it.Next()
	return some, it.Close()
}
