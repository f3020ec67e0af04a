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

// Expiry gives way to clients: after each record they have the sequencer to themselves for wayTimes as long as the record held it. The longer a sweep finds no end, the
// shorter that gets, so that dead keys never pile up without an end.
const (
	expireEvery = 100 * time.Millisecond
	expireKeys  = 250 // in one record
	wayTimes    = 3
	wayEnds     = 2 * time.Minute // of a sweep, after which clients wait as long as it takes

	garbageTicks       = 10 // looks for what is due between two for collections that no key holds any more
	garbageCollections = 4  // in one record: each has up to a thousand rows that are removed one by one
)

// Options are what an Expirer needs of its group.
type Options struct {
	Seq      *writes.Sequencer
	State    *store.State
	Now      func() time.Time // by the clock that most nodes agree on (R19)
	Active   func() bool
	Timeless func() bool // keys come from elsewhere, and expire there
	// Remove deletes a key if its time is over, and tells the clients.
	Remove func(t *kv.Txn, row []byte) (bool, error)
	// FieldsRemoved tells them of a hash.
	FieldsRemoved func(*kv.Txn, kv.DueHash)
	Bell          *doze.Bell
	Logger        *slog.Logger
}

// Expirer removes what is due.
type Expirer struct {
	o       Options
	expired atomic.Uint64
	results atomic.Pointer[clocks.ResultTime]
}

// New makes an Expirer. Nothing runs yet.
func New(o Options) *Expirer { return &Expirer{o: o} }

// Begin is called when an epoch of this node begins: results by id age from the time of the log's newest frame on.
func (e *Expirer) Begin(newest time.Time) {
	e.results.Store(&clocks.ResultTime{From: newest, Began: time.Now()})
}

// Expired counts the keys that were deleted.
func (e *Expirer) Expired() uint64 { return e.expired.Load() }

// Run deletes due keys while this node is active.
func (e *Expirer) Run(ctx context.Context) error {
	t := e.o.Bell.Ticker(expireEvery, doze.Seldom)
	defer t.Stop()
	for n := 1; ; n++ {
		var soon <-chan time.Time // a key of a dozing group is removed on time, too
		if e.o.Bell != nil && e.o.Active() {
			soon = time.After(max(e.o.Seq.NextExpiry().Sub(e.o.Now()), expireEvery))
		}
		select {
		case <-t.C:
		case <-soon:
		case <-ctx.Done():
			return nil
		}
		if n%garbageTicks == 0 && e.o.Active() && e.o.Seq.MayHaveGarbage() && e.settle() {
			e.sweep(ctx, e.dropAbandoned, expireKeys)
			e.sweep(ctx, e.sweepGarbage, garbageCollections)
		}
		if !e.settleExpired() {
			continue
		}
		if !e.o.Timeless() {
			e.sweep(ctx, e.expireSome, expireKeys)
			e.sweep(ctx, e.expireFields, expireKeys)
		}
		e.sweep(ctx, e.expireResults, expireKeys)
	}
}

// sweep removes what is due, at most so much by a record, until nothing is left.
func (e *Expirer) sweep(ctx context.Context, some func(context.Context) (n int, held time.Duration), most int) {
	began := time.Now()
	for e.o.Active() && ctx.Err() == nil {
		submitted, start := e.o.Seq.Submitted(), time.Now()
		n, held := some(ctx)
		if n < most {
			return
		}
		if e.o.Seq.Submitted() == submitted+1 {
			continue // nobody else wants anything
		}
		way := time.NewTimer(wayFor(held, start.Sub(began)) - (time.Since(start) - held)) // it had to wait for its own commit as well
		select {
		case <-way.C:
		case <-ctx.Done():
		}
		way.Stop()
	}
}

// wayFor is how long clients have the sequencer to themselves after it was held for so long, in a sweep that has gone on for so long.
func wayFor(held, sweeping time.Duration) time.Duration {
	left := max(0, 1-float64(sweeping)/float64(wayEnds))
	return time.Duration(wayTimes * left * float64(held))
}

// settleExpired reports whether anything may be due, and has the state ready to be walked then.
func (e *Expirer) settleExpired() bool {
	return e.o.Active() && e.o.Seq.MayExpire(e.o.Now(), e.results.Load().At(e.o.Now())) && e.settle()
}

// settle has the state ready to be walked, so that no write waits for that under the sequencer's lock.
func (e *Expirer) settle() bool {
	st, err := e.o.State.Acquire()
	if err != nil {
		return false
	}
	defer e.o.State.Release()
	return st.Settle() == nil
}

// expireResults drops up to expireKeys results by id whose time is over. It returns what writes.Expire does.
func (e *Expirer) expireResults(ctx context.Context) (n int, held time.Duration) {
	return e.dropped(writes.Expire(ctx, e.o.Seq, e.results.Load().At(e.o.Now()), (*kv.Sequencer).ExpiredResults, (*kv.Txn).DropResult, expireKeys))
}

// expireSome deletes up to expireKeys due keys. It returns what writes.Expire does.
func (e *Expirer) expireSome(ctx context.Context) (n int, held time.Duration) {
	n, held = e.dropped(writes.Expire(ctx, e.o.Seq, e.o.Now(), (*kv.Sequencer).Expired, e.o.Remove, expireKeys))
	e.expired.Add(uint64(n))
	return n, held
}

// sweepGarbage removes rows of collections that no key holds any more. It returns what writes.Expire does.
func (e *Expirer) sweepGarbage(ctx context.Context) (n int, held time.Duration) {
	return e.dropped(writes.Expire(ctx, e.o.Seq, time.Now(), (*kv.Sequencer).Garbage, (*kv.Txn).Sweep, garbageCollections))
}

// dropAbandoned removes keys that no database has any more. It returns what writes.Expire does.
func (e *Expirer) dropAbandoned(ctx context.Context) (n int, held time.Duration) {
	return e.dropped(writes.Expire(ctx, e.o.Seq, time.Now(), (*kv.Sequencer).Abandoned, (*kv.Txn).DropAbandoned, expireKeys))
}

// dropped is what writes.Expire returned; why nothing was removed is no news.
func (e *Expirer) dropped(n int, held time.Duration, err error) (int, time.Duration) {
	if err != nil {
		e.o.Logger.Debug("failed to delete expired data", "error", err)
	}
	return n, held
}

// expireFields removes up to expireKeys fields of hashes that are due. It returns what expireSome does; a hash of which none is due yet counts for one.
func (e *Expirer) expireFields(ctx context.Context) (n int, held time.Duration) {
	left := expireKeys
	remove := func(t *kv.Txn, due kv.DueHash) (bool, error) {
		if left <= 0 {
			return false, nil
		}
		removed, err := collection.RemoveDue(t, due, left)
		if removed > 0 && err == nil {
			e.o.FieldsRemoved(t, due)
		}
		left -= max(removed, 1)
		return removed > 0, err
	}
	if n, held = e.dropped(writes.Expire(ctx, e.o.Seq, e.o.Now(), (*kv.Sequencer).DueFields, remove, expireKeys)); n == 0 {
		return 0, held
	}
	return expireKeys - left, held
}
