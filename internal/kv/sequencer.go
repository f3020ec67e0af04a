package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Sequencer evaluates writes one record at a time, against the applied state plus the effects of
// the records in flight. A Store has at most one. Callers of its methods, and of those of its Txn,
// must hold the group's sequencer lock.
type Sequencer struct {
	s               *Store
	overlay         overlay
	metaCache       *cache.MetaCache
	reader          stateReader
	speculative     bool                    // see Txn.failRead
	keys            [layout.Keyspaces]int64 // key counts, including records in flight
	mapping         layout.DBMapping        // including records in flight
	next            ID                      // next collection ID, including records in flight
	formatV2        bool                    // a KindEffects2 record has been written
	formatGate      func() error
	formatV3        bool        // layout.VersionRow has been written
	mayRaise        func() bool // see RaiseFormatWhen
	mayHaveGarbage  bool        // unreferenced collections may exist
	uploads         []*Upload   // uploads whose rows no key owns yet
	txn             Txn
	maxPointDeletes int64  // most keys that FlushDB deletes individually
	abandonedCursor []byte // where AbandonedKeyRows resumes; nil restarts the scan
	onTouch         func(db int, key []byte, how TouchKind)
	size            sequencerSize

	expiring, expiringOthers, expiringFields, expiringResults expiryIndex
}

// A Sequencer's MetaCache takes a fraction of CacheBytes in addition to the read caches. The
// maximum is enough for 1.8 million keys.
const (
	metaCacheDivisor  = 4
	maxMetaCacheBytes = 14 << 20
)

// NewSequencer starts evaluating writes. The whole log must have been applied, and from now on
// nothing may be applied that did not pass through the Sequencer (epoch starts and marks excepted,
// which change no keys).
func (s *Store) NewSequencer() *Sequencer {
	q := &Sequencer{s: s, overlay: newOverlay(), metaCache: cache.NewMetaCache(min(s.o.CacheBytes/metaCacheDivisor, maxMetaCacheBytes)), keys: s.keyCounts(), mapping: *s.mapping.Load(), next: ID(s.next.Load()), formatV2: s.formatV2.Load(), mayHaveGarbage: s.formatV2.Load(), maxPointDeletes: defaultMaxPointDeletes,
		expiring: expiryIndex{index: layout.RowExpiry}, expiringOthers: expiryIndex{index: layout.RowOtherExpiry}, expiringFields: expiryIndex{index: layout.RowFieldExpiry}, expiringResults: expiryIndex{index: layout.RowResultExpiry}}
	q.txn.q, q.reader.s = q, s
	q.formatV3 = s.formatV3.Load()
	q.size.SizeStatus, q.size.err = s.SizeStatus()
	s.clock.reset()
	s.scripts.Store(s.applied.Load())
	return q
}

// OnTouch sets the hook that Txn.Commit calls for each changed key, and with a nil key for a change
// to a whole database. WATCH and blocking commands use it. key is valid only during the call.
func (q *Sequencer) OnTouch(fn func(db int, key []byte, how TouchKind)) { q.onTouch = fn }

// SetFormatGate sets a check that runs before the first KindEffects2 record is written. If it
// returns an error, the record is rejected. Once such a record exists, older versions cannot read
// the state or the log.
func (q *Sequencer) SetFormatGate(fn func() error) { q.formatGate = fn }

// Begin starts the evaluation of one record at time now. Commit or Abort must end it before the
// next Begin.
func (q *Sequencer) Begin(now time.Time) *Txn {
	t := &q.txn
	if t.open {
		panic("kv: Begin while another record is being evaluated")
	}
	t.begin(now)
	return t
}

// MarkApplied notifies the Sequencer that Apply has returned for every record up to lsn.
func (q *Sequencer) MarkApplied(lsn wal.LSN) { q.overlay.dropUpTo(lsn) }

// InFlight returns the number of records in the overlay that are not applied yet.
func (q *Sequencer) InFlight() int { return len(q.overlay.inflight) - q.overlay.head }

// keyInFlight reports whether a record in flight changes the given meta row.
func (q *Sequencer) keyInFlight(row []byte) bool {
	return q.overlay.keys.get(row, q.metaCache.Hash(row)) != nil
}

// ExpiredKeyRows returns the meta rows of up to limit keys, from all databases, that have expired
// at now according to the applied state. It skips keys that a record in flight has changed. The
// rows are only candidates: Txn.DeleteExpired checks again.
func (q *Sequencer) ExpiredKeyRows(now time.Time, limit int) (rows [][]byte, err error) {
	if q.overlay.cleared != 0 {
		return nil, nil
	}
	for _, x := range []*expiryIndex{&q.expiring, &q.expiringOthers} {
		names, failed := q.scanExpired(x, now, limit-len(rows), func(name []byte) bool { return q.keyInFlight(layout.MetaRowForExpiry(x.index, name)) })
		err = errors.Join(err, failed)
		for _, name := range names {
			rows = append(rows, layout.MetaRowForExpiry(x.index, name))
		}
	}
	for p := range q.overlay.keys.all {
		if p.entry.ExpireAt != 0 && !p.deleted {
			q.trackExpiry(layout.RowClass(p.row[0]), p.entry.ExpireAt)
		}
	}
	return rows, err
}

// trackExpiry lowers the earliest known expiry time for meta rows of the given class.
func (q *Sequencer) trackExpiry(class layout.RowClass, at int64) {
	x := &q.expiring
	if class == layout.RowOtherKey {
		x = &q.expiringOthers
	}
	x.soonest = min(x.soonest, at)
}

// MayExpire reports whether an expiry index needs a scan: by Expired or ExpiringHashes at the time
// keys, or by ExpiredResults at the time results.
func (q *Sequencer) MayExpire(keys, results time.Time) bool {
	return q.NextExpiry() <= keys.UnixMilli() || q.expiringResults.soonest <= results.UnixMilli()
}

// NextExpiry returns a time, in Unix milliseconds, before which no key or field expires.
func (q *Sequencer) NextExpiry() int64 {
	return min(q.expiring.soonest, q.expiringOthers.soonest, q.expiringFields.soonest)
}

// expiryIndex is the scan state of one expiry index. Index keys consist of the row class, the
// expiry time and a name.
type expiryIndex struct {
	index   layout.RowClass
	soonest int64 // lower bound on the times in the index, in Unix milliseconds
}

// expiryLookahead is how far past the current time an expiry index is scanned, in milliseconds. If
// nothing expires, there is one scan per such interval. It is short because each renewal of a TTL,
// as for a session, leaves a tombstone, and a scan must skip all tombstones up to the next live
// row.
const expiryLookahead = 1000

// scanExpired returns up to limit names from an expiry index that have expired at now and that no
// record in flight changes. It reads nothing before the time x.soonest.
func (q *Sequencer) scanExpired(x *expiryIndex, now time.Time, limit int, inFlight func([]byte) bool) ([][]byte, error) {
	nowMs := now.UnixMilli()
	if x.soonest > nowMs || limit <= 0 {
		return nil, nil
	}
	if err := q.s.acquire(); err != nil {
		return nil, fmt.Errorf("scan expiry index: %w", err)
	}
	defer q.s.refs.release()
	if err := q.s.drainBuffer(); err != nil {
		return nil, fmt.Errorf("scan expiry index: %w", err)
	}
	row := func(at int64) []byte { return binary.BigEndian.AppendUint64([]byte{byte(x.index)}, uint64(at)) }
	index, err := q.reader.openSource(rowRange{from: row(x.soonest), to: row(nowMs + expiryLookahead)})
	if err != nil {
		return nil, readError("scan expiry index", err)
	}
	var names [][]byte
	soonest := nowMs + expiryLookahead
	for len(names) < limit && index.next() {
		at, name := layout.SplitExpiryRow(index.it.Key())
		soonest = min(soonest, at) // start the next scan here, after the tombstones
		if at > nowMs {
			break
		}
		if !inFlight(name) {
			names = append(names, append([]byte(nil), name...))
		}
	}
	if err := index.close(); err != nil {
		return nil, readError("scan expiry index", err)
	}
	x.soonest = soonest
	return names, nil
}
