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

// Txn evaluates one record: its reads see the record's own effects, then those of the records in flight, then the
// applied state. An error of any method is final: the record must be aborted, and every later method returns it too.
// Arguments may alias what the Txn has returned.
type Txn struct {
	q     *Sequencer
	now   time.Time
	nowMs int64
	open  bool
	err   error

	db     int           // the database that keys are looked for in
	space  layout.Space  // which it has
	places layout.Places // of all databases after the record
	meta   []byte        // meta row of the key in question

	payload layout.Payload
	counts  []layout.Counted   // the numbers of keys after the record, of the spaces where that has changed
	cleared bool               // by this record
	changes []change           // by this record, one for a key, since its Clear
	index   map[cache.Hash]int // into changes, once they are many
	once    []ownOnce          // results by id, put or removed by this record

	two    bool               // the record is one of KindEffects2
	next   ID                 // that the next collection gets
	rows   *rowTree           // of collections and garbage, as this record leaves them; nil until there were any
	owners []owner            // of these collections
	moves  []move             // of whole databases
	second []byte             // the payload, if it is one of KindEffects2
	order  []layout.OrderedOp // scratch

	row   []byte // of a collection, that is read
	value []byte // what Get has returned last
	fresh []byte // see Store.newest

	rowValue []byte // what Row has returned last
	uploads  []*Upload

	then []func(wal.LSN) // see Then

	sweeps     bool     // the record removes rows that no key holds
	linearized bool     // see LinearizeExpiry
	renewed    []uint64 // see mayRenew
}

// change is what a key holds after the record; its meta row and value lie in the payload.
type change struct {
	row     []byte
	hash    cache.Hash
	entry   Entry
	deleted bool
	stale   bool // it had expired
}

func (c *change) is(row []byte, h cache.Hash) bool {
	return c.hash == h && string(c.row) == string(row)
}

// indexFrom is the number of changes from which a map finds a key sooner than a loop.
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

// keys is the number of keys in a space, as the record leaves it.
func (t *Txn) keys(s layout.Space) int64 {
	for i := range t.counts {
		if t.counts[i].Space == s {
			return t.counts[i].Keys
		}
	}
	return t.q.keys[s]
}

// count notes that a space has more keys, or fewer.
func (t *Txn) count(s layout.Space, more int64) {
	for i := range t.counts {
		if t.counts[i].Space == s {
			t.counts[i].Keys += more
			return
		}
	}
	t.counts = append(t.counts, layout.Counted{Space: s, Keys: t.q.keys[s] + more})
}

// of is the meta row of a key in the database that is used, valid until the next call.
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

// find looks a meta row up in the record's own effects and in the overlay. known means that Pebble need not be asked.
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

// read returns what the key of a meta row holds, expired or not.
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

// peek is read without the value.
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

// base reads the applied state. The value is copied, if wanted, into a buffer that only the next read of a value overwrites.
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
		if present, _, known := t.q.recent.Get(h); known && !present { // the scripts of queues ask for the same empty keys with each job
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

// fail makes an error final: a record evaluated on half of what it should have seen must not reach the log.
func (t *Txn) fail(err error) error {
	t.err = err
	return err
}

// Effects is the payload of the record, nil when nothing changed: then there is nothing to append to the log, and Abort
// ends the Txn. It is valid until Commit or Abort.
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
	keys := t.keys(0) // there were no others before the first record of KindEffects2
	return t.payload.Finish(keys, keys != t.q.keys[0])
}

// Size is about how long Effects is, without the work of ordering them; 0 if and only if that is nil. It grows with each change.
func (t *Txn) Size() int {
	if t.err != nil || t.payload.N == 0 {
		return 0
	}
	return len(t.payload.Buf)
}

// unnamed are the collections whose rows the record changes without a meta row that names them.
func (t *Txn) unnamed() []owner {
	return slices.DeleteFunc(slices.Clone(t.owners), func(o owner) bool {
		i, ok := t.own(o.row, t.q.recent.Hash(o.row))
		return ok && t.changes[i].entry.Rows == o.id
	})
}

// system appends the operations on system rows.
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

// Commit tells that Effects are in the log as record lsn, and ends the Txn. LSNs must rise.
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

// touchRow tells of a key, if a database still has it.
func (t *Txn) touchRow(row []byte, how Touch) {
	s, key := layout.SplitKeyRow(row)
	if db := t.places.Database(s); db >= 0 {
		t.q.touched(db, key, how)
	}
}

// Abort forgets the record and ends the Txn. After Commit, or called twice, it does nothing.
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
