package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"repld/internal/kv/layout"
)

// expiryIndex is the scan state of one expiry index. Index keys consist of the row class, the
// expiry time and a name.
type expiryIndex struct {
	rowCursor
	class layout.RowClass
	row   []byte // buffer for track
}

// expiryLookahead is the most milliseconds past the current time that an expiry index is scanned.
// If nothing expires, there is one scan per such interval. It is short because each renewal of a
// TTL, as for a session, leaves a tombstone, and a scan must skip all tombstones up to the next
// live row.
const expiryLookahead = 1000

func (x *expiryIndex) init(class layout.RowClass) {
	x.class = class
	x.from = string(x.appendTime(nil, 0))
	x.forget()
}

// appendTime appends the key that precedes all rows with an expiry time.
func (x *expiryIndex) appendTime(b []byte, at int64) []byte {
	return binary.BigEndian.AppendUint64(append(b, byte(x.class)), uint64(at))
}

func expiryTime(row string) int64 {
	return int64(binary.BigEndian.Uint64([]byte(row[1:layout.ExpiryHead])))
}

// due returns a lower bound on the times in the index, in Unix milliseconds.
func (x *expiryIndex) due() int64 { return expiryTime(x.from) }

// track makes sure that a scan sees the row of a time and a name. It ignores the time 0.
func (x *expiryIndex) track(at int64, name []byte) {
	if at != 0 && at <= expiryTime(x.end) {
		x.row = append(x.appendTime(x.row[:0], at), name...)
		x.rewind(x.row)
	}
}

func (w *evaluatorWork) trackKey(c *change) {
	x := &w.keys
	if layout.RowClass(c.row[0]) == layout.RowOtherKey {
		x = &w.otherKeys
	}
	x.track(c.entry.ExpireAt, c.row[1:])
}

func (w *evaluatorWork) trackFields(c *change) {
	if x, at := &w.fields, c.entry.FieldExpireAt; at != 0 && at <= expiryTime(x.end) {
		x.row = layout.AppendFieldExpiry(x.row[:0], at, c.row)
		x.rewind(x.row)
	}
}

func (w *evaluatorWork) trackResult(r *txnResult) { w.results.track(r.result.ExpireAt, []byte(r.id)) }

// scanExpired returns up to limit names from an applied expiry index that have expired at now and
// that take accepts. The caller must then track the rows of the records in flight.
func (q *Evaluator) scanExpired(x *expiryIndex, now time.Time, limit int, take func(name []byte) bool) ([][]byte, error) {
	nowMs := now.UnixMilli()
	if x.forget(); x.due() > nowMs || limit <= 0 {
		return nil, nil
	}
	horizon := (nowMs/expiryLookahead + 1) * expiryLookahead // so that all indexes are due together
	rows, err := x.scan(q, x.appendTime(nil, nowMs+1), x.appendTime(nil, horizon), limit, func(row []byte) bool {
		return take(row[layout.ExpiryHead:])
	})
	if err != nil {
		return nil, fmt.Errorf("scan expiry index: %w", err)
	}
	names := make([][]byte, len(rows))
	for i, row := range rows {
		names[i] = []byte(row[layout.ExpiryHead:])
	}
	return names, nil
}

// ExpiredKeyRows returns the meta rows of up to limit keys, from all databases, that have expired
// at now according to the applied state. It skips keys that a record in flight has changed. The
// rows are only candidates: Txn.DeleteExpired checks again.
func (q *Evaluator) ExpiredKeyRows(now time.Time, limit int) (rows [][]byte, err error) {
	w := &q.work
	indexes := [2]*expiryIndex{&w.keys, &w.otherKeys}
	if w.otherKeys.due() < w.keys.due() { // so that database 0 cannot starve the others
		indexes[0], indexes[1] = indexes[1], indexes[0]
	}
	if q.overlay.cleared != 0 {
		limit = 0
	}
	for i, x := range indexes {
		w.keyOrder[i] = &x.rowCursor
		names, failed := q.scanExpired(x, now, limit-len(rows), func(name []byte) bool {
			return !q.keyInFlight(layout.MetaRowForExpiry(x.class, name))
		})
		err = errors.Join(err, failed)
		for _, name := range names {
			rows = append(rows, layout.MetaRowForExpiry(x.class, name))
		}
	}
	for p := range q.overlay.keys.all {
		w.trackKey(&p.change)
	}
	return rows, err
}
