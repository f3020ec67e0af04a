package group

import (
	"context"
	"time"

	"repld/internal/group/writes"
	"repld/internal/kv"
)

// Expiry is decided on the active alone (DESIGN section 4, step 2): keys that are due are deleted by ordinary records. Readers hide them from the
// moment they are due, so the pace only bounds how long dead keys take space.
//
// It gives way to clients: after each record they have the sequencer to themselves for wayTimes as long as the record held it. The longer a sweep finds no end, the
// shorter that gets, so that dead keys never pile up without an end.
const (
	expireEvery = 100 * time.Millisecond
	expireKeys  = 250 // in one record
	wayTimes    = 3
	wayEnds     = 2 * time.Minute // of a sweep, after which clients wait as long as it takes

	garbageTicks       = 10 // of expireEvery between two looks for collections that no key holds any more
	garbageCollections = 4  // in one record: each has up to a thousand rows that are removed one by one
)

// expire deletes due keys while this node is active.
func (g *Group) expire(ctx context.Context) error {
	t := time.NewTicker(expireEvery)
	defer t.Stop()
	for n := 1; ; n++ {
		select {
		case <-t.C:
			if n%garbageTicks == 0 && g.Active() && g.Seq.MayHaveGarbage() && g.settle() {
				g.sweep(ctx, g.dropAbandoned, expireKeys)
				g.sweep(ctx, g.sweepGarbage, garbageCollections)
			}
			if !g.settleExpired() {
				continue
			}
			if !g.Intake.Timeless() {
				g.sweep(ctx, g.expireSome, expireKeys)
				g.sweep(ctx, g.expireFields, expireKeys)
			}
			g.sweep(ctx, g.expireResults, expireKeys)
		case <-ctx.Done():
			return nil
		}
	}
}

// sweep removes what is due, at most so much by a record, until nothing is left.
func (g *Group) sweep(ctx context.Context, some func(context.Context) (n int, held time.Duration), most int) {
	began := time.Now()
	for g.Active() && ctx.Err() == nil {
		submitted, start := g.Seq.Submitted(), time.Now()
		n, held := some(ctx)
		if n < most {
			return
		}
		if g.Seq.Submitted() == submitted+1 {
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
func (g *Group) settleExpired() bool {
	return g.Active() && g.Seq.MayExpire(g.Voter.Clocks.Now(), g.results.Load().At(g.Voter.Clocks.Now())) && g.settle()
}

// settle has the state ready to be walked, so that no write waits for that under the sequencer's lock.
func (g *Group) settle() bool {
	st, err := g.State.Acquire()
	if err != nil {
		return false
	}
	defer g.State.Release()
	return st.Settle() == nil
}

// expireResults drops up to expireKeys results by id whose time is over. It returns what expire does.
func (g *Group) expireResults(ctx context.Context) (n int, held time.Duration) {
	return g.dropped(writes.Expire(ctx, g.Seq, g.results.Load().At(g.Voter.Clocks.Now()), (*kv.Sequencer).ExpiredResults, (*kv.Txn).DropResult, expireKeys))
}

// expireSome deletes up to expireKeys due keys. It returns what expire does.
func (g *Group) expireSome(ctx context.Context) (n int, held time.Duration) {
	n, held = g.dropped(writes.Expire(ctx, g.Seq, g.Voter.Clocks.Now(), (*kv.Sequencer).Expired, g.audience.expire, expireKeys))
	g.expired.Add(uint64(n))
	return n, held
}

// sweepGarbage removes rows of collections that no key holds any more. It returns what expire does.
func (g *Group) sweepGarbage(ctx context.Context) (n int, held time.Duration) {
	return g.dropped(writes.Expire(ctx, g.Seq, time.Now(), (*kv.Sequencer).Garbage, (*kv.Txn).Sweep, garbageCollections))
}

// dropAbandoned removes keys that no database has any more. It returns what expire does.
func (g *Group) dropAbandoned(ctx context.Context) (n int, held time.Duration) {
	return g.dropped(writes.Expire(ctx, g.Seq, time.Now(), (*kv.Sequencer).Abandoned, (*kv.Txn).DropAbandoned, expireKeys))
}

// dropped is what expire returned; why nothing was removed is no news.
func (g *Group) dropped(n int, held time.Duration, err error) (int, time.Duration) {
	if err != nil {
		g.logger.Debug("what is due was not removed", "error", err)
	}
	return n, held
}
