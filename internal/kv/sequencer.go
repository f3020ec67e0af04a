package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Sequencer evaluates writes, one record after the other, against the applied state plus the effects of the records in
// flight. There is at most one for a Store. All its calls and those of its Txn are made under the group's sequencer lock.
type Sequencer struct {
	s       *Store
	over    overlay
	recent  *cache.Recent
	sieve   cache.Sieve
	keys    [layout.Spaces]int64 // numbers of keys after the newest record in flight
	places  layout.Places        // of the databases after it
	next    ID                   // that the next collection gets, after it
	two     bool                 // there was a record of KindEffects2
	allow   func() error
	wasted  bool      // there may be collections that no key holds any more
	uploads []*Upload // whose rows no key has yet
	txn     Txn
	few     int64  // keys that Empty removes one by one
	swept   []byte // the last row that Abandoned returned; nil: begin anew
	touched func(db int, key []byte, how Touch)

	expiring, expiringOthers, expiringFields, expiringResults expiryIndex
}

// What a Sequencer takes, beside the cache, for what it knows of recently used keys: a part of CacheBytes, at most enough for 1.8 million keys.
const (
	recentShare    = 4
	maxRecentBytes = 14 << 20
)

// NewSequencer starts evaluating writes. The whole log must have been applied, and from now on nothing may be applied
// that did not pass through the Sequencer (epoch starts and marks excepted, which change no keys).
func (s *Store) NewSequencer() *Sequencer {
	q := &Sequencer{s: s, over: newOverlay(), recent: cache.NewRecent(min(s.o.CacheBytes/recentShare, maxRecentBytes)), keys: s.counts(), places: *s.places.Load(), next: ID(s.next.Load()), two: s.two.Load(), wasted: s.two.Load(), few: emptiedKeys,
		expiring: expiryIndex{index: layout.RowExpiry}, expiringOthers: expiryIndex{index: layout.RowOtherExpiry}, expiringFields: expiryIndex{index: layout.RowFieldExpiry}, expiringResults: expiryIndex{index: layout.RowOnceExpiry}}
	q.txn.q, q.sieve = q, cache.Sieve{Least: sieveLeast, Limit: s.o.CacheBytes / sieveShare}
	s.clock.reset()
	s.scripts.Store(s.applied.Load())
	return q
}

// Touched sets the hook that Txn.Commit calls for each key that the record changed, and without a key for what happened to a whole database. It is for WATCH, and for who waits for a key. key is valid during the call.
func (q *Sequencer) Touched(fn func(db int, key []byte, how Touch)) { q.touched = fn }

// Allow sets what is asked before the first record of KindEffects2 is written: an error refuses it. From then on no older program can read the state or the log.
func (q *Sequencer) Allow(fn func() error) { q.allow = fn }

// Begin starts the evaluation of one record at time now. Commit or Abort must end it before the next Begin.
func (q *Sequencer) Begin(now time.Time) *Txn {
	t := &q.txn
	if t.open {
		panic("kv: Begin while another record is being evaluated")
	}
	t.begin(now)
	q.tendSieve()
	return t
}

// Applied tells that every record up to lsn is in Pebble: Apply has returned for it.
func (q *Sequencer) Applied(lsn wal.LSN) { q.over.drop(lsn) }

// InFlight is the number of records that were committed to the overlay and are not applied yet.
func (q *Sequencer) InFlight() int { return len(q.over.flights) - q.over.head }

// flying reports whether a record in flight touches the key of a meta row.
func (q *Sequencer) flying(row []byte) bool { return q.over.keys.get(row, q.recent.Hash(row)) != nil }

// Expired returns the meta rows of up to limit keys, of all databases, that are due at now by the expiry indexes of the applied state, and that no record in flight has
// touched. They are candidates: Txn.DeleteExpired decides again when it deletes them.
func (q *Sequencer) Expired(now time.Time, limit int) (rows [][]byte, err error) {
	if q.over.cleared != 0 {
		return nil, nil
	}
	for _, x := range []*expiryIndex{&q.expiring, &q.expiringOthers} {
		names, failed := q.due(x, now, limit-len(rows), func(name []byte) bool { return q.flying(layout.ExpiringRow(x.index, name)) })
		err = errors.Join(err, failed)
		for _, name := range names {
			rows = append(rows, layout.ExpiringRow(x.index, name))
		}
	}
	for p := range q.over.keys.all {
		if p.entry.ExpireAt != 0 && !p.deleted {
			q.expires(layout.Row(p.row[0]), p.entry.ExpireAt)
		}
	}
	return rows, err
}

// expires notes that a key expires whose meta row is of that class.
func (q *Sequencer) expires(class layout.Row, at int64) {
	x := &q.expiring
	if class == layout.RowOtherKey {
		x = &q.expiringOthers
	}
	x.soonest = min(x.soonest, at)
}

// MayExpire reports whether Expired or DueFields would read anything at keys, or ExpiredResults at results.
func (q *Sequencer) MayExpire(keys, results time.Time) bool {
	return q.NextExpiry() <= keys.UnixMilli() || q.expiringResults.soonest <= results.UnixMilli()
}

// NextExpiry is the time, in unix milliseconds, before which no key and no field is due.
func (q *Sequencer) NextExpiry() int64 {
	return min(q.expiring.soonest, q.expiringOthers.soonest, q.expiringFields.soonest)
}

// expiryIndex is an index of what expires: rows with the time behind their class, and then a name.
type expiryIndex struct {
	index   layout.Row
	soonest int64 // no row is before it, unix milliseconds
}

// dueAhead is how far ahead an expiry index is looked through, in milliseconds: a state in which nothing expires is walked once in that time. Not further, because a key whose expiry is put off again and again, as a
// session's, leaves a tombstone each time, and a walk passes over all up to the next row.
const dueAhead = 1000

// due returns up to limit names of an expiry index that are due at now and not flying, that is touched by a record in flight. Until soonest nothing is read.
func (q *Sequencer) due(x *expiryIndex, now time.Time, limit int, flying func([]byte) bool) ([][]byte, error) {
	nowMs := now.UnixMilli()
	if x.soonest > nowMs || limit <= 0 {
		return nil, nil
	}
	if err := q.s.enter(); err != nil {
		return nil, fmt.Errorf("scan expiry index: %w", err)
	}
	defer q.s.gate.leave()
	if err := q.s.settle(); err != nil {
		return nil, fmt.Errorf("scan expiry index: %w", err)
	}
	row := func(at int64) []byte { return binary.BigEndian.AppendUint64([]byte{byte(x.index)}, uint64(at)) }
	it, err := q.s.db.NewIter(&pebble.IterOptions{LowerBound: row(x.soonest), UpperBound: row(nowMs + dueAhead)})
	if err != nil {
		return nil, readError("scan expiry index", err)
	}
	var names [][]byte
	x.soonest = nowMs + dueAhead
	for ok := it.First(); ok && len(names) < limit; ok = it.Next() {
		at, name := layout.SplitExpiryRow(it.Key())
		x.soonest = min(x.soonest, at) // the rows before the first are gone: the next scan need not pass over their tombstones
		if at > nowMs {
			break
		}
		if !flying(name) {
			names = append(names, append([]byte(nil), name...))
		}
	}
	if err := it.Close(); err != nil {
		x.soonest = 0
		return nil, readError("scan expiry index", err)
	}
	return names, nil
}
