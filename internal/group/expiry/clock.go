package expiry

import (
	"context"
	"time"

	"repld/internal/group/background"
	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// This file is the job that [kv.ExpiryKeeper] describes.

// ExpiredUpTo calls [kv.Store.ExpiredUpTo].
func (e *Expirer) ExpiredUpTo() time.Time {
	if !e.o.Keeper.Deletes() { // the state of a standby may be in the middle of a replacement
		return time.Time{}
	}
	st, err := e.o.State.Acquire()
	if err != nil {
		return time.Time{}
	}
	defer e.o.State.Release()
	return st.ExpiredUpTo()
}

// deletionTime returns the time by which keys and fields are deleted.
func (e *Expirer) deletionTime() time.Time {
	now := e.o.Now()
	if seen := e.ExpiredUpTo(); seen.After(now) {
		return seen
	}
	return now
}

// followingClock extends a step, so that it moves the expiry clock back when that has become safe.
func (e *Expirer) followingClock(step stepFunc) stepFunc {
	return func(ctx context.Context, scale int) (background.Progress, error) {
		e.o.Seq.Inspect(func(q *kv.Evaluator) { q.KeepExpiryClock(e.o.Keeper) })
		p, err := step(ctx, scale)
		if from := e.ExpiredUpTo(); err == nil && !p.More && from.After(e.o.Keeper.Now()) {
			err = e.rewindClock(ctx, from)
		}
		return p, err
	}
}

func (e *Expirer) rewindClock(ctx context.Context, from time.Time) error {
	pending := true
	e.o.Seq.Inspect(func(q *kv.Evaluator) { pending = q.HasExpiredBy(from) })
	if pending {
		return nil
	}
	// An empty submission waits for the records in flight. Readers still see what those remove.
	if err := e.o.Seq.RunRestartable(ctx, func(backend.Sequence) error { return nil }); err != nil {
		return err
	}
	e.o.Seq.Inspect(func(q *kv.Evaluator) { q.RewindExpiryClock(from) })
	return nil
}
