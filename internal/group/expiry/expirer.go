package expiry

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"repld/internal/base/doze"
	"repld/internal/collection"
	"repld/internal/group/clocks"
	"repld/internal/group/store"
	"repld/internal/group/writes"
	"repld/internal/kv"
)

// Expiry yields to clients. After each record, it leaves the sequencer to them for yieldFactor
// times as long as the record held it. The pause shrinks as a sweep goes on, so that expired keys
// cannot accumulate without bound.
const (
	expireInterval = 100 * time.Millisecond
	expireKeys     = 250 // keys per record
	yieldFactor    = 3
	yieldDecayTime = 2 * time.Minute // sweep duration after which expiry no longer yields

	garbageTicks = 10 // expiry ticks per check for unreferenced collections
	// Collections per record; each has up to 1000 rows to delete individually.
	garbageCollections = 4
)

// Options hold the dependencies of an Expirer.
type Options struct {
	Seq       *writes.Sequencer
	State     *store.State
	Now       func() time.Time // returns the time that most nodes agree on (R19)
	Active    func() bool
	Suspended func() bool // reports whether an import source controls expiry
	// Remove deletes a key if it has expired, and notifies clients.
	Remove func(t *kv.Txn, row []byte) (bool, error)
	// FieldsRemoved notifies clients that fields of a hash have expired.
	FieldsRemoved func(*kv.Txn, kv.ExpiringHash)
	// Retained returns the collections whose rows must not be swept yet.
	Retained func(context.Context) map[kv.ID]bool
	Activity *doze.Bell
	Logger   *slog.Logger
}

// Expirer deletes expired data.
type Expirer struct {
	o             Options
	expired       atomic.Uint64
	expiredFields atomic.Uint64
	results       atomic.Pointer[clocks.ResultExpiryClock]
}

// New returns an Expirer. Call Run to start it.
func New(o Options) *Expirer { return &Expirer{o: o} }

// BeginEpoch is called when this node starts an epoch. Results of idempotent writes age from
// newest, the time of the log's last frame.
func (e *Expirer) BeginEpoch(newest time.Time) {
	e.results.Store(&clocks.ResultExpiryClock{From: newest, Began: time.Now()})
}

// ExpiredKeyCount returns the number of expired keys that were deleted.
func (e *Expirer) ExpiredKeyCount() uint64 { return e.expired.Load() }

// ExpiredFieldCount returns the number of expired hash fields that were deleted.
func (e *Expirer) ExpiredFieldCount() uint64 { return e.expiredFields.Load() }

// Run deletes expired data while this node is active.
func (e *Expirer) Run(ctx context.Context) error {
	t := e.o.Activity.Ticker(expireInterval, doze.QuiescedInterval)
	defer t.Stop()
	for n := 1; ; n++ {
		var soon <-chan time.Time // so that a quiesced group also deletes keys on time
		if e.o.Activity != nil && e.o.Active() {
			soon = time.After(max(e.o.Seq.NextExpiry().Sub(e.o.Now()), expireInterval))
		}
		select {
		case <-t.C:
		case <-soon:
		case <-ctx.Done():
			return nil
		}
		if n%garbageTicks == 0 && e.o.Active() && e.o.Seq.MayHaveGarbage() && e.prepareScan() {
			e.sweep(ctx, e.dropAbandonedKeys, expireKeys)
			e.sweep(ctx, e.sweepOrphanedRows, garbageCollections)
		}
		if !e.prepareExpiryScan() {
			continue
		}
		if !e.o.Suspended() {
			e.sweep(ctx, e.expireKeyBatch, expireKeys)
			e.sweep(ctx, e.expireFields, expireKeys)
		}
		e.sweep(ctx, e.expireIdempotentResults, expireKeys)
	}
}

// sweep calls batch, which deletes up to limit items in one record, until nothing is left.
func (e *Expirer) sweep(ctx context.Context, batch func(context.Context) (n int, held time.Duration), limit int) {
	began := time.Now()
	for e.o.Active() && ctx.Err() == nil {
		submitted, start := e.o.Seq.SubmissionCount(), time.Now()
		n, held := batch(ctx)
		if n < limit {
			return
		}
		if e.o.Seq.SubmissionCount() == submitted+1 {
			continue // no other writes were submitted, so do not yield
		}
		// The wait for the commit counts toward the pause.
		pause := time.NewTimer(yieldTime(held, start.Sub(began)) - (time.Since(start) - held))
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
		pause.Stop()
	}
}

// yieldTime returns how long to leave the sequencer to clients, given how long a record held it and
// how long the sweep has been running.
func yieldTime(held, sweeping time.Duration) time.Duration {
	left := max(0, 1-float64(sweeping)/float64(yieldDecayTime))
	return time.Duration(yieldFactor * left * float64(held))
}

// prepareExpiryScan reports whether anything may have expired and, if so, prepares the state for a
// scan.
func (e *Expirer) prepareExpiryScan() bool {
	return e.o.Active() && e.o.Seq.MayExpire(e.o.Now(), e.results.Load().At(e.o.Now())) && e.prepareScan()
}

// prepareScan prepares the state for iteration, so that this work does not delay writes under the
// sequencer's lock.
func (e *Expirer) prepareScan() bool {
	st, err := e.o.State.Acquire()
	if err != nil {
		return false
	}
	defer e.o.State.Release()
	return st.DrainBuffer() == nil
}

// expireIdempotentResults deletes up to expireKeys expired results of idempotent writes. See
// writes.Expire for the return values.
func (e *Expirer) expireIdempotentResults(ctx context.Context) (n int, held time.Duration) {
	return e.logError(writes.Expire(ctx, e.o.Seq, e.results.Load().At(e.o.Now()), (*kv.Sequencer).ExpiredResults, (*kv.Txn).DropExpiredResult, expireKeys))
}

// expireKeyBatch deletes up to expireKeys expired keys. See writes.Expire for the return values.
func (e *Expirer) expireKeyBatch(ctx context.Context) (n int, held time.Duration) {
	n, held = e.logError(writes.Expire(ctx, e.o.Seq, e.o.Now(), (*kv.Sequencer).ExpiredKeyRows, e.o.Remove, expireKeys))
	e.expired.Add(uint64(n))
	return n, held
}

// sweepOrphanedRows deletes the rows of collections that no key references. See writes.Expire for
// the return values.
func (e *Expirer) sweepOrphanedRows(ctx context.Context) (n int, held time.Duration) {
	retained := e.o.Retained(ctx)
	find := func(q *kv.Sequencer, _ time.Time, limit int) ([]kv.ID, error) {
		return q.GarbageIDsExcept(retained, limit)
	}
	return e.logError(writes.Expire(ctx, e.o.Seq, time.Now(), find, (*kv.Txn).SweepGarbage, garbageCollections))
}

// dropAbandonedKeys deletes keys that no longer belong to any database. See writes.Expire for the
// return values.
func (e *Expirer) dropAbandonedKeys(ctx context.Context) (n int, held time.Duration) {
	return e.logError(writes.Expire(ctx, e.o.Seq, time.Now(), (*kv.Sequencer).AbandonedKeyRows, (*kv.Txn).DropAbandonedKey, expireKeys))
}

// logError passes on the results of writes.Expire. Its errors are expected, so they are logged only
// at debug level.
func (e *Expirer) logError(n int, held time.Duration, err error) (int, time.Duration) {
	if err != nil {
		e.o.Logger.Debug("failed to delete expired data", "error", err)
	}
	return n, held
}

// expireFields deletes up to expireKeys expired hash fields. Its results are like those of
// expireKeyBatch. A hash with no expired field counts as one.
func (e *Expirer) expireFields(ctx context.Context) (n int, held time.Duration) {
	left, fields := expireKeys, 0
	find := func(q *kv.Sequencer, now time.Time, limit int) ([]kv.ExpiringHash, error) {
		left, fields = expireKeys, 0 // the record may be restarted
		return q.ExpiringHashes(now, limit)
	}
	remove := func(t *kv.Txn, due kv.ExpiringHash) (bool, error) {
		if left <= 0 {
			return false, nil
		}
		removed, err := collection.RemoveExpiredFields(t, due, left)
		if removed > 0 && err == nil {
			e.o.FieldsRemoved(t, due)
		}
		left, fields = left-max(removed, 1), fields+removed
		return removed > 0, err
	}
	if n, held = e.logError(writes.Expire(ctx, e.o.Seq, e.o.Now(), find, remove, expireKeys)); n == 0 {
		return 0, held
	}
	e.expiredFields.Add(uint64(fields))
	return expireKeys - left, held
}
