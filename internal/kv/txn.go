package kv

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"repld/internal/base/bulk"
	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Txn evaluates one record. Its reads see the record's own effects, then those of the records in
// flight, then the applied state. Errors are sticky: after a method fails, every later call returns
// the same error and the record must be aborted. Arguments may alias slices that the Txn has
// returned.
type Txn struct {
	q     *Sequencer
	now   time.Time
	nowMs int64
	open  bool
	err   error

	db     int           // the selected database
	space  layout.Space  // keyspace of db
	places layout.Places // database mapping after this record
	meta   []byte        // buffer for metaRow

	payload layout.Payload
	counts  []layout.Counted   // new key counts of the keyspaces where they changed
	cleared bool               // this record has called Clear
	changes []change           // one per key changed since this record's last Clear
	index   map[cache.Hash]int // index into changes; see minIndexedChanges
	once    []ownOnce          // results that this record stores or deletes

	two    bool               // the record needs KindEffects2
	next   ID                 // next collection ID
	rows   *rowTree           // changed collection and garbage rows; allocated lazily
	owners []owner            // keys of the collections in rows
	moves  []move             // changes to whole databases
	second []byte             // buffer for a KindEffects2 payload
	order  []layout.OrderedOp // scratch

	row   []byte // buffer for the key of a collection row
	value []byte // the value that Get returned last
	fresh []byte // see Store.latestMeta

	rowValue []byte // the value that Row returned last
	uploads  []*Upload

	then []func(wal.LSN) // see OnAppend

	sweeps     bool     // the record removes unreferenced rows
	linearized bool     // see LinearizeExpiry
	renewed    []uint64 // see mayRenew
}

// change is the value of a key after the record. Its meta row and value point into the payload.
type change struct {
	row     []byte
	hash    cache.Hash
	entry   Entry
	deleted bool
	stale   bool // the deleted key had already expired
}

func (c *change) is(row []byte, h cache.Hash) bool {
	return c.hash == h && string(c.row) == string(row)
}

// minIndexedChanges is the number of changes at which a map becomes faster than a linear search.
const indexFrom = 32

func (t *Txn) begin(now time.Time) {
	t.now, t.nowMs, t.open, t.err = now, now.UnixMilli(), true, nil
	t.payload.Reset(t.q.over.buffer())
	t.counts, t.cleared = t.counts[:0], false
	t.places, t.db, t.space = t.q.places, 0, t.q.places[0]
	t.changes = t.changes[:0]
	if len(t.index) > 0 {
		clear(t.index)
	}
	t.once = t.once[:0]
	t.two, t.next, t.owners, t.moves = false, t.q.next, t.owners[:0], t.moves[:0]
}

// Now implements View.
func (t *Txn) Now() time.Time { return t.now }

// Use implements View.
func (t *Txn) Use(db int) (was int) {
	was = t.db
	t.db, t.space = db, t.places[db]
	return was
}

// Len implements View.
func (t *Txn) Len() (int64, error) { return t.keys(t.space), t.err }

// keyCount returns the number of keys in a keyspace, including this record's changes.
func (t *Txn) keys(s layout.Space) int64 {
	for i := range t.counts {
		if t.counts[i].Space == s {
			return t.counts[i].Keys
		}
	}
	return t.q.keys[s]
}

// addKeyCount adjusts the key count of a keyspace.
func (t *Txn) count(s layout.Space, more int64) {
	for i := range t.counts {
		if t.counts[i].Space == s {
			t.counts[i].Keys += more
			return
		}
	}
	t.counts = append(t.counts, layout.Counted{Space: s, Keys: t.q.keys[s] + more})
}

// metaRow returns the Pebble key of the meta row for key in the selected database. It is valid
// until the next call.
func (t *Txn) of(key []byte) []byte {
	t.meta = layout.AppendKeyRow(t.meta[:0], t.space, key)
	return t.meta
}

// Get implements View.
func (t *Txn) Get(key []byte) (Entry, bool, error) {
	e, ok, err := t.Look(key)
	if ok && e.Type == TypeLong {
		return t.long(e)
	}
	return e, ok, err
}

// Exists implements View.
func (t *Txn) Exists(key []byte) (bool, error) {
	e, present, err := t.peek(t.of(key))
	return present && !e.Expired(t.nowMs), err
}

// find looks up a meta row in the record's own effects and in the overlay. If known is false, the
// caller must read the applied state.
func (t *Txn) find(row []byte, h cache.Hash) (e Entry, present, known bool) {
	if i, ok := t.own(row, h); ok {
		c := &t.changes[i]
		return c.entry, !c.deleted, true
	}
	if t.cleared {
		return Entry{}, false, true
	}
	if p := t.q.over.keys.get(row, h); p != nil {
		return p.entry, !p.deleted, true
	}
	return Entry{}, false, t.q.over.cleared != 0
}

func (t *Txn) own(row []byte, h cache.Hash) (int, bool) {
	if len(t.changes) >= indexFrom {
		if i, ok := t.index[h]; !ok || t.changes[i].is(row, h) {
			return i, ok
		}
	}
	for i := range t.changes {
		if t.changes[i].is(row, h) {
			return i, true
		}
	}
	return 0, false
}

// read returns the entry of a meta row, even if it has expired.
func (t *Txn) read(row []byte) (Entry, bool, error) {
	if t.err != nil {
		return Entry{}, false, t.err
	}
	h := t.q.recent.Hash(row)
	if e, present, known := t.find(row, h); known {
		return e, present, nil
	}
	return t.base(row, h, true)
}

// peek is like read, but may omit the value.
func (t *Txn) peek(row []byte) (Entry, bool, error) { return t.peekAt(row, t.q.recent.Hash(row)) }

func (t *Txn) peekAt(row []byte, h cache.Hash) (e Entry, present bool, err error) {
	if t.err != nil {
		return Entry{}, false, t.err
	}
	e, present, known := t.find(row, h)
	if known {
		return e, present, nil
	}
	if present, e.ExpireAt, known = t.q.recent.Get(h); known {
		return e, present, nil
	}
	return t.base(row, h, false)
}

// readApplied reads a meta row from the applied state. If value is true, it copies the value into a
// buffer that is valid until the next such read.
func (t *Txn) base(row []byte, h cache.Hash, value bool) (Entry, bool, error) {
	if err := t.q.s.enter(); err != nil {
		return Entry{}, false, t.fail(err)
	}
	defer t.q.s.gate.leave()
	if t.q.sieve.Lacks(h) {
		return Entry{}, false, nil
	}
	in, key := layout.SplitKeyRow(row)
	if value {
		if e, known := t.q.s.reads.Get(in, key, t.value[:0]); known {
			t.value = e.Value
			e.Value = slices.Clip(e.Value)
			return e, true, nil
		}
		if present, _, known := t.q.recent.Get(h); known && !present { // job queue scripts read the same missing keys for every job
			return Entry{}, false, nil
		}
	}
	version := t.q.s.reads.Now()
	e, closer, err := t.q.s.newest(row, &t.fresh)
	if err != nil {
		return Entry{}, false, t.fail(err)
	}
	t.q.recent.Note(h, closer != nil, e)
	if closer == nil {
		t.q.sieve.Missed()
		return Entry{}, false, nil
	}
	if value {
		t.value = bulk.Append(t.value[:0], e.Value)
		e.Value = slices.Clip(t.value)
		t.q.s.reads.Put(in, key, e, version)
	} else {
		e.Value = nil
	}
	if err := closeRead(closer); err != nil {
		return Entry{}, false, t.fail(err)
	}
	return e, true, nil
}

// fail makes err sticky, so that a record based on incomplete reads never reaches the log.
func (t *Txn) fail(err error) error {
	t.err = err
	return err
}

// Effects returns the record's payload, which is valid until Commit or Abort. It returns nil if
// nothing changed; the caller then appends nothing and calls Abort.
func (t *Txn) Effects() []byte {
	if t.err != nil {
		return nil
	}
	if t.two && t.payload.N > 0 {
		var effects []byte
		effects, t.order = t.payload.Ordered(t.second[:0], t.order, t.notes(), t.system)
		t.second = effects[:0]
		return effects
	}
	keys := t.keys(0) // only KindEffects2 records use other keyspaces
	return t.payload.Finish(keys, keys != t.q.keys[0])
}

// Size estimates the length of Effects without sorting them. It grows with each change, and is 0
// exactly when Effects would return nil.
func (t *Txn) Size() int {
	if t.err != nil || t.payload.N == 0 {
		return 0
	}
	return len(t.payload.Buf)
}

// ownersWithoutMeta returns the collections whose rows the record changes without writing a meta
// row that refers to them.
func (t *Txn) unnamed() []owner {
	return slices.DeleteFunc(slices.Clone(t.owners), func(o owner) bool {
		i, ok := t.own(o.row, t.q.recent.Hash(o.row))
		return ok && t.changes[i].entry.Rows == o.id
	})
}

// appendSystemOps appends the operations on system rows to b and returns their number.
func (t *Txn) system(b []byte) ([]byte, int) {
	n := 0
	if t.next != t.q.next {
		b, n = layout.AppendSystem(b, layout.NextIDRow, uint64(t.next)), n+1
	}
	slices.SortFunc(t.counts, func(a, b layout.Counted) int { return cmp.Compare(a.Space, b.Space) })
	for _, c := range t.counts {
		if c.Keys != t.q.keys[c.Space] {
			b, n = layout.AppendSystem(b, layout.CountRowOf(c.Space), uint64(c.Keys)), n+1
		}
	}
	return b, n
}

// Commit ends the Txn after its Effects have been appended to the log as record lsn. LSNs must
// increase.
func (t *Txn) Commit(lsn wal.LSN) {
	q := t.q
	if t.err != nil || t.payload.N == 0 {
		t.Abort()
		return
	}
	t.releaseClock(lsn, t.renewed)
	t.tell(lsn)
	q.over.add(lsn, t.payload.Buf, t.cleared, t.changes, t.rows)
	q.over.once.add(lsn, t.once)
	q.next, q.two, q.places = t.next, q.two || t.two, t.places
	for _, c := range t.counts {
		q.keys[c.Space] = c.Keys
	}
	t.touch()
	t.payload.Buf = nil
	t.end()
}

func (t *Txn) touch() {
	q := t.q
	if t.cleared {
		q.loseUploads()
		q.recent.Forget()
	}
	if q.touched != nil {
		t.touchAll()
	}
	for i := range t.once {
		if x := &t.once[i]; !x.deleted {
			q.expiringResults.soonest = min(q.expiringResults.soonest, x.result.ExpireAt)
		}
	}
	if q.touched != nil && len(t.owners) > 0 {
		for _, o := range t.unnamed() {
			if !o.ahead {
				t.touchRow(o.row, TouchedKey)
			}
		}
	}
	for i := range t.changes {
		c := &t.changes[i]
		q.recent.Note(c.hash, !c.deleted, c.entry)
		if c.entry.ExpireAt != 0 {
			q.expires(layout.Row(c.row[0]), c.entry.ExpireAt)
		}
		q.fieldExpires(c.entry)
		if q.touched != nil {
			how := TouchedKey
			if c.stale {
				how = TouchedStale
			}
			t.touchRow(c.row, how)
		}
	}
}

// touchRow calls the OnTouch hook for a key, if its keyspace still belongs to a database.
func (t *Txn) touchRow(row []byte, how Touch) {
	s, key := layout.SplitKeyRow(row)
	if db := t.places.Database(s); db >= 0 {
		t.q.touched(db, key, how)
	}
}

// Abort discards the record and ends the Txn. It does nothing if the Txn has already ended.
func (t *Txn) Abort() {
	if !t.open {
		return
	}
	t.releaseClock(0, nil)
	if t.err == nil && t.payload.N == 0 {
		t.tell(0)
	}
	t.q.over.recycle(t.payload.Buf)
	t.payload.Buf = nil
	t.end()
}

func (t *Txn) end() {
	t.open, t.then, t.sweeps = false, nil, false
	t.payload.N = 0
	t.err = errTxnEnded
	if cap(t.value) > keepValue {
		t.value = nil
	}
	if cap(t.fresh) > keepValue {
		t.fresh = nil
	}
	if cap(t.changes) > 1024 {
		t.changes, t.index = nil, nil
	}
	clear(t.changes)
	clear(t.once)
	t.uploads = nil
	if t.rows != nil {
		t.rows.Clear(true)
	}
	if cap(t.second) > keepValue {
		t.second, t.order = nil, nil
	}
	if cap(t.rowValue) > keepValue {
		t.rowValue = nil
	}
}

var errTxnEnded = errors.New("record has been committed or aborted")
