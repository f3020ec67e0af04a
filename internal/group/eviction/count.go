package eviction

import (
	"context"

	"repld/internal/group/background"
	"repld/internal/kv"
)

const (
	rowsPerCount  = 2000
	allowedGrowth = 64 << 20 // of the uncounted data, at which clients are slowed down
)

// countStep advances the first count of the data by one record.
func (e *Evictor) countStep(ctx context.Context, scale int) (background.Progress, error) {
	var size kv.SizeStatus
	var added uint64
	inspect := func(q *kv.Evaluator) { size, added = q.SizeStatus(), q.UncountedGrowth() }
	var counted int64
	if e.o.Seq.Inspect(inspect); !size.Complete() {
		rows := scale * rowsPerCount
		err := e.withState(func(st *kv.Store) error { return st.PrefetchUncounted(size.ByteCount, rows) })
		if err == nil {
			err = e.o.Seq.WriteRecord(ctx, e.o.Now(), func(t *kv.Txn) error {
				defer func() { counted = t.CountedBytes() }()
				return t.CountNextRows(rows)
			})
		}
		if err != nil {
			return background.Progress{}, err
		}
		e.o.Seq.Inspect(inspect)
	}
	more := !size.Complete()
	return background.Progress{More: more, Pressure: e.uncounted.Pressure(added, counted, more)}, nil
}
