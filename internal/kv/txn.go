package kv

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Txn evaluates one record: it reads the state as the record will find it, and collects the
// record's effects. It writes nothing to the state. That happens when the record is applied, on the
// active just as on a standby.
//
// # Lifetime
//
// [Evaluator.Begin] returns the evaluator's only Txn. The caller reads and changes rows, appends
// [Txn.EffectParts] to the log and calls [Txn.Commit] with its LSN, or calls [Txn.Abort]. It
// holds the sequencer lock throughout, so records are serializable in the order of the log.
//
// # Reads
//
// Reads see the record's own effects, then those of the records in flight, then the applied state,
// all at the fixed time [Txn.Now]. A returned slice is valid until the next call, and may be passed
// to that call.
//
// # Errors
//
// Errors are sticky: after a method fails, every later call returns the same error and Effects
// returns nil, so no record is based on an incomplete read. A caller may therefore ignore the error
// of a call that another one follows. After [Txn.BeginNonblocking] it must also check [Txn.Missed].
//
// # What a record maintains
//
// Callers deal in keys and the rows of collections. The Txn adds what follows from them to the same
// record: key counts, expiry indexes, garbage marks and byte counts ([byteCounter]).
type Txn struct {
	q     *Evaluator
	now   time.Time
	nowMs int64
	open  bool
	err   error

	db       int               // the selected database
	keyspace layout.KeyspaceID // keyspace of db
	mapping  layout.DBMapping  // database mapping after this record
	meta     []byte            // buffer for metaRow

	payload layout.Payload
	counts  []layout.KeyCount  // new key counts of the keyspaces where they changed
	cleared bool               // this record has called Clear
	changes []change           // one per key changed since this record's last Clear
	index   map[cache.Hash]int // index into changes; see minIndexedChanges
	results []txnResult        // results that this record stores or deletes
	slotID  []byte             // scratch space of SaveReply

	formatV2  bool              // the record needs KindEffects2
	next      ID                // next collection ID
	rows      rowTree           // changed collection and garbage rows; allocated lazily
	owners    []collectionOwner // keys of the collections in rows
	ownerIDs  map[ID]struct{}   // the IDs in owners, once these are many
	removals  []removal         // ranges that the record removes
	origins   [][]byte          // see addOrigin
	dbChanges []dbChange        // changes to whole databases

	encoder     layout.Encoder
	superseded  int     // bytes of the payload that later operations have replaced
	compacted   int     // bytes that compactIfWasteful has dropped
	orderedKeys rowTree // see unappliedKeys
	gaps        txnGaps

	rowReaders, keyReaders treeReaders // of rows and orderedKeys

	row     []byte // buffer for the key of a collection row
	value   []byte // the value that Get returned last
	readBuf []byte // for reads that must leave value as it is

	rowValue  []byte // the value that Row returned last
	uploads   []*Upload
	lookahead *Lookahead // may be nil
	size      byteCounter
	work      txnWork

	version    byte // the state version after the record
	raises     bool // layout.VersionRow is to be added if the record has effects
	conversion bool // see MarkConversion

	appendHooks []func(wal.LSN) // see OnAppend
	endHooks    []func()        // see OnEnd
	cost        *Cost           // set during Measure

	sweeps      bool                  // the record removes unreferenced rows
	unlimited   bool                  // see LiftRowLimit
	reserve     func(bytes int) error // see LimitMemory
	largestRow  int                   // see reserveMemory
	whileFrozen bool                  // see AllowWhileFrozen
	checkData   func(Settings) error  // see GuardData
	libraries   bool                  // the record changes a function library
	taking      bool                  // see SetTaking
	cutsMoved   bool                  // it deletes a value that it has renamed, or a part of one
	linearized  bool                  // see LinearizeExpiry
	renewed     []uint64              // see recordTTLRenewal
}

// change is the value of a key after the record. Its meta row and value point into the payload.
type change struct {
	row     []byte
	stored  []byte // the value of the meta row, which ends with entry.Value
	hash    cache.Hash
	entry   Entry
	deleted bool
	stale   bool // the deleted key had already expired
	created bool // the key did not exist before the record
	newTTL  bool // the key had no TTL before the record

	loss        layout.Loss
	repeatsLoss bool // see Txn.RepeatLoss
	isMoved     bool // see Txn.markMoved
}

// pointTo makes the change refer to its operation in the payload.
func (c *change) pointTo(row, stored []byte) {
	c.row, c.stored = row, slices.Clip(stored)
	c.entry.Value = c.stored[len(stored)-len(c.entry.Value):]
}

func (c *change) matchesRow(row []byte, h cache.Hash) bool {
	return c.hash == h && string(c.row) == string(row)
}

// minIndexedChanges is the number of changes at which a map becomes faster than a linear search.
const minIndexedChanges = 32

func (t *Txn) begin(now time.Time) {
	t.now, t.nowMs, t.open, t.err = now, now.UnixMilli(), true, nil
	t.payload.Reset(t.q.overlay.takeBuffer())
	t.counts, t.cleared = t.counts[:0], false
	t.mapping, t.db, t.keyspace = t.q.mapping, 0, t.q.mapping[0]
	t.changes = t.changes[:0]
	if len(t.index) > 0 {
		clear(t.index)
	}
	t.results = t.results[:0]
	t.formatV2, t.next, t.owners, t.dbChanges = false, t.q.next, t.owners[:0], t.dbChanges[:0]
	t.removals, t.origins, t.ownerIDs, t.unlimited = nil, nil, nil, false
	t.reserve = nil
	t.size.reset()
	t.work.reset()
	t.beginFormat()
}

// Now implements View.
func (t *Txn) Now() time.Time { return t.now }

// SelectDB implements View.
func (t *Txn) SelectDB(db int) (was int) {
	was = t.db
	t.db, t.keyspace = db, t.mapping[db]
	return was
}

// Len implements View.
func (t *Txn) Len() (int64, error) { return t.keyCount(t.keyspace), t.err }

// keyCount returns the number of keys in a keyspace, including this record's changes.
func (t *Txn) keyCount(s layout.KeyspaceID) int64 {
	for i := range t.counts {
		if t.counts[i].Keyspace == s {
			return t.counts[i].Keys
		}
	}
	return t.q.keys[s]
}

// addKeyCount adjusts the key count of a keyspace.
func (t *Txn) addKeyCount(s layout.KeyspaceID, more int64) {
	for i := range t.counts {
		if t.counts[i].Keyspace == s {
			t.counts[i].Keys += more
			return
		}
	}
	t.counts = append(t.counts, layout.KeyCount{Keyspace: s, Keys: t.q.keys[s] + more})
}

// metaRow returns the Pebble key of the meta row for key in the selected database. It is valid
// until the next call.
func (t *Txn) metaRow(key []byte) []byte {
	t.meta = layout.AppendKeyRow(t.meta[:0], t.keyspace, key)
	return t.meta
}

// Get implements View.
func (t *Txn) Get(key []byte) (Entry, bool, error) {
	e, ok, err := t.Lookup(key)
	if ok && e.Type == TypeLargeString {
		return t.readLargeString(e)
	}
	return e, ok, err
}

// Exists implements View.
func (t *Txn) Exists(key []byte) (bool, error) {
	e, present, err := t.peekEntry(t.metaRow(key))
	return present && !e.Expired(t.nowMs), err
}

// findUnapplied looks up a meta row in the record's own effects and in the overlay. If known is
// false, the caller must read the applied state.
func (t *Txn) findUnapplied(row []byte, h cache.Hash) (e Entry, present, known bool) {
	if i, ok := t.findChange(row, h); ok {
		c := &t.changes[i]
		return c.entry, !c.deleted, true
	}
	if t.cleared {
		return Entry{}, false, true
	}
	if p := t.q.overlay.keys.get(row, h); p != nil {
		return p.entry, !p.deleted, true
	}
	return Entry{}, false, t.q.overlay.cleared != 0
}

func (t *Txn) findChange(row []byte, h cache.Hash) (int, bool) {
	if len(t.changes) >= minIndexedChanges {
		if i, ok := t.index[h]; !ok || t.changes[i].matchesRow(row, h) {
			return i, ok
		}
	}
	for i := range t.changes {
		if t.changes[i].matchesRow(row, h) {
			return i, true
		}
	}
	return 0, false
}

// readEntry returns the entry of a meta row, even if it has expired.
func (t *Txn) readEntry(row []byte) (Entry, bool, error) {
	if t.err != nil {
		return Entry{}, false, t.err
	}
	h := t.q.metaCache.Hash(row)
	if e, present, known := t.findUnapplied(row, h); known {
		return e, present, nil
	}
	if present, _, known := t.q.metaCache.Get(h); known && !present {
		t.cost.add(row, nil)
		return Entry{}, false, nil // job queue scripts read the same missing keys for every job
	}
	e, present, err := t.readApplied(row, h, &t.value, withValue)
	t.cost.add(row, e.Value)
	return e, present, err
}

// peekEntry is like readEntry, but may omit the value.
func (t *Txn) peekEntry(row []byte) (Entry, bool, error) {
	return t.peekEntryHashed(row, t.q.metaCache.Hash(row))
}

func (t *Txn) peekEntryHashed(row []byte, h cache.Hash) (e Entry, present bool, err error) {
	if t.err != nil {
		return Entry{}, false, t.err
	}
	e, present, known := t.findUnapplied(row, h)
	if known {
		return e, present, nil
	}
	if present, e.ExpireAt, known = t.q.metaCache.Get(h); known {
		return e, present, nil
	}
	return t.readApplied(row, h, &t.readBuf, withoutValue)
}

// readApplied reads a meta row from the applied state.
func (t *Txn) readApplied(row []byte, h cache.Hash, buf *[]byte, part lookupPart) (Entry, bool, error) {
	if e, present, known := t.lookahead.find(t.q, h, buf, part); known {
		t.q.metaCache.Update(h, present, e)
		return e, present, nil
	}
	if err := t.q.s.acquire(); err != nil {
		return Entry{}, false, t.fail(err)
	}
	defer t.q.s.release()
	t.q.reader.searched = false
	e, present, err := t.q.reader.lookup(row, buf, part)
	if t.q.reader.searched && t.lookahead != nil {
		t.lookahead.wanted = lookaheadBatches
	}
	if err != nil {
		return Entry{}, false, t.failRead(err)
	}
	t.q.metaCache.Update(h, present, e)
	return e, present, nil
}

// fail makes err sticky, so that a record based on incomplete reads never reaches the log.
func (t *Txn) fail(err error) error {
	t.err = err
	return err
}

// Effects returns a copy of [Txn.EffectParts] in one piece.
func (t *Txn) Effects() []byte { return slices.Concat(t.EffectParts()...) }

// EffectParts returns the parts of the record's payload, which are valid until Commit or Abort. It
// returns nil if nothing changed; the caller then appends nothing and calls Abort.
func (t *Txn) EffectParts() [][]byte {
	if t.raises && t.payload.N > 0 {
		_ = t.RaiseFormatTo(int(t.version)) // it fails only if t.err is already set
	}
	if t.CountBytes() != nil || t.Missed() != nil || t.err != nil || t.payload.N == 0 {
		return nil
	}
	if t.formatV2 {
		return t.encoder.EncodeV2(&t.payload, t.logAnnotations(), t.appendSystemOps)
	}
	keys := t.keyCount(0) // only KindEffects2 records use other keyspaces
	return t.encoder.EncodeV1(&t.payload, keys, keys != t.q.keys[0])
}

// Size returns the bytes of all the record's changes, including those that later ones replace. It
// grows with each change, and is 0 exactly when Effects would return nil.
func (t *Txn) Size() int {
	if t.err != nil || t.payload.N == 0 {
		return 0
	}
	return t.payload.Len() + t.compacted
}

// ownersWithoutMeta yields the collections whose rows the record changes without writing a meta
// row that refers to them.
func (t *Txn) ownersWithoutMeta(yield func(collectionOwner) bool) {
	for _, o := range t.owners {
		i, ok := t.findChange(o.row, t.q.metaCache.Hash(o.row))
		hasMeta := ok && t.changes[i].entry.Rows == o.id
		if !hasMeta && !yield(o) {
			return
		}
	}
}

// appendSystemOps appends the operations on system rows to b and returns their number.
func (t *Txn) appendSystemOps(b []byte) ([]byte, int) {
	n := 0
	if t.next != t.q.next {
		b, n = layout.AppendSystemRowOp(b, layout.NextIDRow, uint64(t.next)), n+1
	}
	slices.SortFunc(t.counts, func(a, b layout.KeyCount) int { return cmp.Compare(a.Keyspace, b.Keyspace) })
	for _, c := range t.counts {
		if c.Keys != t.q.keys[c.Keyspace] {
			b, n = layout.AppendSystemRowOp(b, layout.CountRowOf(c.Keyspace), uint64(c.Keys)), n+1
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
	q.reader.nonblocking = false // the hooks may read, and the record cannot be restarted now
	t.releaseExpiryClock(lsn, t.renewed)
	t.runAppendHooks(lsn)
	q.overlay.add(lsn, t.payload.Buf, t.cleared, t.changes, t.rows)
	q.overlay.results.add(lsn, t.results)
	q.next, q.mapping = t.next, t.mapping
	q.version = t.version
	for _, c := range t.counts {
		q.keys[c.Keyspace] = c.Keys
	}
	t.size.commit()
	t.commitWork()
	t.commitDatabaseVersions()
	t.notifyTouched()
	t.end()
}

func (t *Txn) notifyTouched() {
	q := t.q
	if t.cleared {
		q.invalidateUploads()
		q.metaCache.Clear()
	}
	if q.onTouch != nil {
		t.notifyTouchedDBs()
	}
	if q.onTouch != nil && len(t.owners) > 0 {
		for o := range t.ownersWithoutMeta {
			if !o.uploading {
				t.notifyTouchedKey(o.row, TouchedKey)
			}
		}
	}
	for i := range t.changes {
		c := &t.changes[i]
		q.metaCache.Update(c.hash, !c.deleted, c.entry)
		if q.onTouch != nil {
			how := TouchedKey
			if c.stale {
				how = TouchedStale
			}
			t.notifyTouchedKey(c.row, how)
		}
	}
}

// notifyTouchedKey calls the OnTouch hook for a key, if its keyspace still belongs to a database.
func (t *Txn) notifyTouchedKey(row []byte, how TouchKind) {
	s, key := layout.SplitKeyRow(row)
	if db := t.mapping.Database(s); db >= 0 && !t.conversion {
		t.q.onTouch(db, key, how)
	}
}

// Abort discards the record and ends the Txn. It does nothing if the Txn has already ended.
func (t *Txn) Abort() {
	if !t.open {
		return
	}
	t.releaseExpiryClock(0, nil)
	if t.Missed() == nil && t.err == nil && t.payload.N == 0 {
		t.runAppendHooks(0)
	}
	t.q.overlay.recycleBuffer(t.payload.Buf)
	t.end()
}

func (t *Txn) end() {
	t.open, t.sweeps, t.whileFrozen = false, false, false
	t.taking, t.cutsMoved, t.libraries = false, false, false
	t.checkData = nil
	clear(t.appendHooks)
	t.appendHooks = t.appendHooks[:0]
	for _, fn := range t.endHooks {
		fn()
	}
	t.endHooks = nil
	t.payload.Reset(nil)
	t.encoder.Release()
	t.superseded, t.compacted = 0, 0
	t.orderedKeys, t.gaps = nil, txnGaps{}
	t.err = errTxnEnded
	t.q.reader.nonblocking, t.q.reader.miss = false, nil
	if cap(t.value) > maxRetainedValue {
		t.value = nil
	}
	if cap(t.readBuf) > maxRetainedValue {
		t.readBuf = nil
	}
	if cap(t.changes) > 1024 {
		t.changes, t.index = nil, nil
	}
	clear(t.changes)
	clear(t.results)
	t.uploads, t.lookahead = nil, nil
	t.WatchEffort(nil)
	if t.rows == t.q.overlay.rows { // see overlay.adoptRows
		t.rows = nil
	} else if t.rows != nil {
		t.writableRows().Clear(true)
	}
	if cap(t.rowValue) > maxRetainedValue {
		t.rowValue = nil
	}
}

var errTxnEnded = errors.New("record has been committed or aborted")
