package kv

import (
	"bytes"

	"repld/internal/kv/layout"
)

// Work is a kind of data that the active removes in the background. For each, the Evaluator has a
// method that finds the next items. It returns the same items again until [Evaluator.Advance] is
// called, so a record that is restarted or refused loses none.
type Work uint8

// The kinds of Work, with the methods that find their items.
const (
	WorkKeys      Work = iota // ExpiredKeyRows
	WorkFields                // ExpiringHashes
	WorkResults               // ExpiredResults
	WorkAbandoned             // AbandonedKeyRows
	WorkGarbage               // GarbageIDs
)

// evaluatorWork is the position of each kind of Work. It is not stored: a new active starts at the
// first row.
type evaluatorWork struct {
	keys, otherKeys, fields, results expiryIndex

	keyOrder  [2]*rowCursor // keys and otherKeys, in the order of the last scan
	abandoned rowCursor
	garbage   garbageQueue
	added     [WorkGarbage + 1]uint64
}

func (w *evaluatorWork) init(mayHaveGarbage bool) {
	w.keys.init(layout.RowExpiry)
	w.otherKeys.init(layout.RowOtherExpiry)
	w.fields.init(layout.RowFieldExpiry)
	w.results.init(layout.RowResultExpiry)
	w.keyOrder = [2]*rowCursor{&w.keys.rowCursor, &w.otherKeys.rowCursor}
	if mayHaveGarbage {
		w.garbage.scanFrom = firstGarbageRow
	}
}

// cursors returns the cursors of a kind, in the order of their items.
func (w *evaluatorWork) cursors(kind Work) []*rowCursor {
	switch kind {
	case WorkKeys:
		return w.keyOrder[:]
	case WorkFields:
		return []*rowCursor{&w.fields.rowCursor}
	case WorkResults:
		return []*rowCursor{&w.results.rowCursor}
	case WorkAbandoned:
		return []*rowCursor{&w.abandoned}
	default:
		return nil
	}
}

// Advance moves past the first n items that were last found. Their record must be in the log.
func (q *Evaluator) Advance(kind Work, n int) {
	if kind == WorkGarbage {
		q.work.garbage.advance(n)
	}
	for _, c := range q.work.cursors(kind) {
		n -= c.advance(n)
	}
}

// Skip sets aside item i of those that were last found, until Retry is called.
func (q *Evaluator) Skip(kind Work, i int) {
	if kind == WorkGarbage {
		q.work.garbage.skip(i)
	}
	for _, c := range q.work.cursors(kind) {
		if i < len(c.found) {
			c.skip(i)
			return
		}
		i -= len(c.found)
	}
}

// Retry undoes all calls of Skip.
func (q *Evaluator) Retry(kind Work) {
	if kind == WorkGarbage {
		q.work.garbage.retry()
	}
	for _, c := range q.work.cursors(kind) {
		c.retry()
	}
}

// Backlog describes the pending items of a kind of Work.
type Backlog struct {
	// Pending is false if there is no need to look for items, at any time.
	Pending bool
	// Due is a time before which no item is due, in Unix milliseconds, or 0 if none is known.
	Due int64
	// Added counts the items that records have added so far. A key counts when it gets a TTL.
	Added uint64
	// Items and Bytes are the number and the counted size of the queued collections of WorkGarbage.
	Items, Bytes int64
}

// Backlog reads no rows.
func (q *Evaluator) Backlog(kind Work) Backlog {
	w := &q.work
	b := Backlog{Pending: true, Added: w.added[kind]}
	switch kind {
	case WorkKeys:
		b.Due = min(w.keys.due(), w.otherKeys.due())
	case WorkFields:
		b.Due = w.fields.due()
	case WorkResults:
		b.Due = w.results.due()
	case WorkAbandoned:
		b.Pending = q.MayHaveAbandoned()
	case WorkGarbage:
		return w.garbage.backlog(b.Added)
	}
	return b
}

// txnWork is the background work that a record creates or does.
type txnWork struct {
	garbage   []ID
	fieldTTLs int
	sweptRows int // rows that SweepGarbage has read

	droppedBytes int   // see DroppedBytes
	countedBytes int64 // see CountedBytes
}

func (w *txnWork) reset() { *w = txnWork{garbage: w.garbage[:0]} }

// commitWork makes the record's TTLs and garbage known to the background jobs.
func (t *Txn) commitWork() {
	w := &t.q.work
	for i := range t.changes {
		if c := &t.changes[i]; c.entry.ExpireAt != 0 || c.entry.FieldExpireAt != 0 {
			w.trackKey(c)
			w.trackFields(c)
			if c.entry.ExpireAt != 0 && c.newTTL {
				w.added[WorkKeys]++
			}
		}
	}
	w.added[WorkFields] += uint64(t.work.fieldTTLs)
	for i := range t.results {
		if r := &t.results[i]; !r.deleted {
			w.trackResult(r)
			if r.created {
				w.added[WorkResults]++
			}
		}
	}
	if t.cleared {
		w.garbage = garbageQueue{}
	}
	w.added[WorkGarbage] += uint64(len(t.work.garbage))
	for _, id := range t.work.garbage {
		w.garbage.add(garbageItem{id: id, markedAt: t.nowMs, bytes: t.size.bytesOf(id)})
	}
}

// rowCursor is a position in a range of rows that a job deletes in key order. It keeps the job from
// stepping over the tombstones of its earlier records.
type rowCursor struct {
	from    string   // no row before it is left, except the skipped ones
	found   []string // the rows that the last scan returned
	end     string   // what from becomes once all of them are handled
	skipped map[string]bool
}

// scan returns the rows that take accepts, from the cursor on. It ends after limit rows, at the
// first row at or after stop, or at to, which bounds the search for that row.
func (c *rowCursor) scan(q *Evaluator, stop, to []byte, limit int, take func(row []byte) bool) ([]string, error) {
	if err := q.s.acquire(); err != nil {
		return nil, err
	}
	defer q.s.release()
	if err := q.s.drainBuffer(); err != nil {
		return nil, err
	}
	rows, err := openSource(&q.reader, rowRange{from: []byte(c.from), to: to})
	if err != nil {
		return nil, err
	}
	var found []string
	end := string(to)
	for rows.next() {
		row, _, _ := rows.row()
		if bytes.Compare(row, stop) >= 0 {
			end = string(row)
			break
		}
		if c.skipped[string(row)] || !take(row) {
			continue
		}
		if found = append(found, string(row)); len(found) == limit {
			end = string(row) + "\x00"
			break
		}
	}
	if err := rows.close(); err != nil {
		return nil, err
	}
	if c.from, c.found, c.end = end, found, end; len(found) > 0 {
		c.from = found[0]
	}
	return found, nil
}

// forget discards the result of the last scan.
func (c *rowCursor) forget() { c.found, c.end = nil, c.from }

// rewind makes sure that the next scan sees row.
func (c *rowCursor) rewind(row []byte) {
	if string(row) < c.end {
		c.end = string(row)
		c.from = min(c.from, c.end)
	}
}

// advance moves past up to n of the rows found, and returns their number.
func (c *rowCursor) advance(n int) int {
	if c.from, n = c.end, min(n, len(c.found)); n < len(c.found) {
		c.from = min(c.end, c.found[n])
	}
	c.forget()
	return n
}

func (c *rowCursor) skip(i int) {
	if c.skipped == nil {
		c.skipped = map[string]bool{}
	}
	c.skipped[c.found[i]] = true
}

func (c *rowCursor) retry() {
	for row := range c.skipped {
		c.rewind([]byte(row))
	}
	c.skipped = nil
}
