package expiry

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"repld/internal/group/background"
	"repld/internal/group/store"
	"repld/internal/group/writes"
	"repld/internal/kv"
)

const (
	retryInterval = time.Minute // for which an item that cannot be removed is set aside
	heldInterval  = time.Second // between steps while all garbage is retained or part of an upload
)

// remover is the job that removes the items of one kind of kv.Work.
type remover[K any] struct {
	writes.Removal[K]
	seq       *writes.Sequencer
	limit     int // of a record at scale 1
	now       func() time.Time
	suspended func() bool
	prepare   func(context.Context) error // runs before each record, without the sequencer's lock
	count     *atomic.Uint64              // of what was removed

	growth    background.Growth
	skipped   error     // of the last item that was set aside
	skippedAt time.Time // zero while the items are retried
}

func newRemover[K any](o Options, work kv.Work, find func(*kv.Evaluator, time.Time, int) ([]K, error), remove func(*kv.Txn, K, int) (int, error)) *remover[K] {
	return &remover[K]{
		Removal: writes.Removal[K]{Work: work, Find: find, Remove: remove},
		seq:     o.Seq, limit: itemsPerRecord, now: o.Now, suspended: func() bool { return false },
		prepare: func(context.Context) error { return drainBuffer(o.State) },
		count:   new(atomic.Uint64), growth: background.Growth{Allowed: allowedItems},
	}
}

// drainBuffer prepares the state for a scan, so that this work does not delay writes under the
// sequencer's lock.
func drainBuffer(state *store.State) error {
	st, err := state.Acquire()
	if err != nil {
		return err
	}
	defer state.Release()
	return st.DrainBuffer()
}

// step implements background.Job.Step.
func (r *remover[K]) step(ctx context.Context, scale int) (p background.Progress, err error) {
	b, limit := r.backlog()
	if r.suspended() {
		return p, nil
	}
	var done writes.Removed
	// Only in an expiry index can an item lie in the future.
	if b.Pending && (r.Work == kv.WorkGarbage || b.Due <= r.now().UnixMilli()) {
		if done, err = r.removeBatch(ctx, scale); err != nil {
			return background.Progress{Skipped: r.skipped}, err
		}
		b, limit = r.backlog()
	}
	if p.More = done.More; !p.More && r.skippedAt.IsZero() {
		r.skipped = nil
	}
	if b.Due != 0 {
		p.Waiting = r.now().Sub(time.UnixMilli(b.Due))
	}
	switch {
	case r.Work == kv.WorkKeys || r.Work == kv.WorkFields: // clients wait for their events
		p.Next = max(-p.Waiting, time.Millisecond)
	case r.Work == kv.WorkGarbage && b.Pending && b.Items == 0 && done.Items == 0:
		p.Pause = heldInterval
	}
	if r.Work == kv.WorkGarbage { // its Total is in rows, but Added is in collections
		done.Total = done.Items
	}
	allowedBytes := max(limit.Bytes/garbageDivisor, minGarbageBytes)
	p.Pressure = max(r.growth.Pressure(b.Added, int64(done.Total), p.More), float64(b.Bytes)/float64(allowedBytes))
	p.Skipped = r.skipped
	return p, nil
}

// backlog returns zero values while writes are not admitted. It also brings back the skipped items
// when their time has come.
func (r *remover[K]) backlog() (b kv.Backlog, limit kv.SizeLimit) {
	r.seq.Inspect(func(q *kv.Evaluator) {
		if !r.skippedAt.IsZero() && time.Since(r.skippedAt) >= retryInterval {
			q.Retry(r.Work)
			r.skippedAt = time.Time{}
		}
		b, limit = q.Backlog(r.Work), q.SizeStatus().Limit
	})
	return b, limit
}

// removeBatch writes one record.
func (r *remover[K]) removeBatch(ctx context.Context, scale int) (writes.Removed, error) {
	if err := r.prepare(ctx); err != nil {
		return writes.Removed{}, err
	}
	removed, err := r.Run(ctx, r.seq, r.now(), scale*r.limit)
	if item, ok := errors.AsType[*writes.SkippedError](err); ok {
		if r.skipped = item.Err; r.skippedAt.IsZero() {
			r.skippedAt = time.Now()
		}
		return writes.Removed{More: true}, nil
	}
	r.count.Add(uint64(removed.Total))
	return removed, err
}
