package history

import (
	"fmt"
	"slices"
	"sync"

	"repld/wal"
)

// Tenures uses client observations to check that no two actives committed at the same time (R2).
// Every acked write must be in an epoch of the node that acked it. It must also be possible to
// assign each write an instant between its call and its reply such that older epochs precede newer
// ones. It is safe for concurrent use.
type Tenures struct {
	mu  sync.Mutex
	all []ackedWrite
}

// ackedWrite is a client's view of an acked write to a key that no other client writes.
type ackedWrite struct {
	key, where   string
	call, answer int64
}

// Add records that node where acked a write of key. call and answer are its start and end times on
// a common clock.
func (t *Tenures) Add(key, where string, call, answer int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all = append(t.all, ackedWrite{key, where, call, answer})
}

// TenuresResult is what Check found.
type TenuresResult struct {
	Placed int // acked writes that were found in the log
	Before int // writes before the start of the log; not checked
	Epochs int // number of epochs that contain the writes
	Bad    []string
}

// tenure holds the writes of one epoch with the latest call and the earliest reply.
type tenure struct {
	epoch                 wal.Epoch
	lastCall, firstAnswer ackedWrite
}

// Check locates all writes and writing transactions in the log and checks their epochs.
func (t *Tenures) Check(l *Log, txs []*Tx) TenuresResult {
	t.mu.Lock()
	all := slices.Clone(t.all)
	t.mu.Unlock()
	at := map[string]wal.LSN{}
	for _, r := range l.Records {
		for _, e := range r.Effects {
			if e.Set {
				at[e.Key] = r.LSN
			}
		}
	}
	var res TenuresResult
	by := map[wal.Epoch]*tenure{}
	for _, w := range all {
		res.assign(l, by, w, at[w.key])
	}
	for _, x := range txs {
		if x.Outcome == OK && x.Own {
			res.assign(l, by, ackedWrite{x.Token, x.Where, x.Call, x.Return}, x.LSN)
		}
	}
	res.Epochs = len(by)
	res.checkOverlaps(by)
	return res
}

// assign adds a write to the tenure of its epoch. A write that is not in the log is either lost or
// older than the log, which other checks distinguish.
func (r *TenuresResult) assign(l *Log, by map[wal.Epoch]*tenure, w ackedWrite, lsn wal.LSN) {
	e := l.EpochOf(lsn)
	if e == 0 {
		r.Before++
		return
	}
	r.Placed++
	if holder, known := l.Holders[e]; known && holder != w.where {
		r.bad("%s was acked by %s and is at LSN %d, in epoch %d of %s (R2)", w.key, w.where, lsn, e, holder)
	}
	x := by[e]
	if x == nil {
		by[e] = &tenure{epoch: e, lastCall: w, firstAnswer: w}
		return
	}
	if w.call > x.lastCall.call {
		x.lastCall = w
	}
	if w.answer < x.firstAnswer.answer {
		x.firstAnswer = w
	}
}

// checkOverlaps finds writes that were acked in an older epoch although they started after a newer
// epoch had acked a write.
func (r *TenuresResult) checkOverlaps(by map[wal.Epoch]*tenure) {
	var all []*tenure
	for _, x := range by {
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b *tenure) int { return int(a.epoch) - int(b.epoch) })
	var last *tenure // the older epoch with the latest call
	for _, x := range all {
		if last != nil && last.lastCall.call > x.firstAnswer.answer {
			r.bad("%s was begun and acked by %s in epoch %d after %s had acked %s in epoch %d: two actives at a time (R2)",
				last.lastCall.key, last.lastCall.where, last.epoch, x.firstAnswer.where, x.firstAnswer.key, x.epoch)
		}
		if last == nil || x.lastCall.call > last.lastCall.call {
			last = x
		}
	}
}

func (r *TenuresResult) bad(format string, args ...any) {
	if len(r.Bad) < maxBad {
		r.Bad = append(r.Bad, fmt.Sprintf(format, args...))
	}
}
