package expiry

import (
	"context"
	"time"

	"repld/internal/collection"
	"repld/internal/group/background"
	"repld/internal/group/writes"
	"repld/internal/kv"
)

const (
	rowsPerRangeSweep = 1000
	// allowedRemoved is the growth, in elements, at which clients are slowed down. One command can
	// add millions.
	allowedRemoved = 16 << 20
)

// rangeSweeper deletes the rows of the ranges that LTRIM, XTRIM and ZREMRANGEBY* have removed.
// Collections take turns, so that one which is large or damaged delays no other.
type rangeSweeper struct {
	seq    *writes.Sequencer
	last   kv.ID
	growth background.Growth
}

func (s *rangeSweeper) step(ctx context.Context, scale int) (background.Progress, error) {
	var pending bool
	var added uint64
	s.seq.Inspect(func(q *kv.Evaluator) { pending, added = q.MayHaveRemoved(), q.RemovedElements() })
	var id kv.ID
	var rows int
	var err error
	if pending && !s.seq.Frozen() { // the sweep changes rows that a reshard copies and compares
		// No key has expired at time 0. An import may still renew one that has expired by now.
		err = s.seq.WriteRecord(ctx, time.UnixMilli(0), func(t *kv.Txn) (err error) {
			if id, err = t.BeginRemovedSweep(s.last); id != 0 {
				rows, err = collection.SweepRemoved(t, id, scale*rowsPerRangeSweep)
			}
			return err
		})
	}
	s.last, s.growth.Allowed = id, allowedRemoved
	return background.Progress{More: id != 0, Pressure: s.growth.Pressure(added, int64(rows), id != 0)}, err
}
