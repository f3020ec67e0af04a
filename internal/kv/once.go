package kv

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
	"repld/wal"
)

// ownOnce is a result that the record in progress puts or removes.
type ownOnce struct {
	id      string
	result  Result
	deleted bool
}

// pendingOnce is the newest of them in flight.
type pendingOnce struct {
	ownOnce
	lsn wal.LSN
}

// onceOverlay is the overlay of results by id. They are few, so that they are copied.
type onceOverlay struct {
	by     map[string]pendingOnce
	flight []onceFlight // in LSN order
}

type onceFlight struct {
	lsn wal.LSN
	id  string
}

func (o *onceOverlay) add(lsn wal.LSN, list []ownOnce) {
	for _, x := range list {
		o.by[x.id] = pendingOnce{x, lsn}
		o.flight = append(o.flight, onceFlight{lsn, x.id})
	}
}

func (o *onceOverlay) drop(lsn wal.LSN) {
	n := 0
	for ; n < len(o.flight) && o.flight[n].lsn <= lsn; n++ {
		if p := o.by[o.flight[n].id]; p.lsn == o.flight[n].lsn {
			delete(o.by, p.id)
		}
	}
	if n > 0 {
		o.flight = append(o.flight[:0], o.flight[n:]...)
	}
}

// Result returns what the write with this id was answered, ok false if there was none or it is no longer kept. One whose time is over by this node's clock is kept until it is dropped: the clock may be ahead of that by
// which its time was set. Reply is valid until the record ends.
func (t *Txn) Result(id []byte) (r Result, ok bool, err error) {
	if t.err != nil {
		return Result{}, false, t.err
	}
	for i := len(t.once) - 1; i >= 0; i-- {
		if t.once[i].id == string(id) {
			return t.once[i].result, !t.once[i].deleted, nil
		}
	}
	if p, ok := t.q.over.once.by[string(id)]; ok {
		return p.result, !p.deleted, nil
	}
	if err := t.q.s.enter(); err != nil {
		return Result{}, false, t.fail(err)
	}
	defer t.q.s.gate.leave()
	if value, present, known := t.q.s.staged.get(layout.OnceRow(id), nil); known {
		if !present {
			return Result{}, false, nil
		}
		r, err := layout.DecodeResult(value)
		if err != nil {
			return Result{}, false, t.fail(fmt.Errorf("read result of id %q: %w", id, err))
		}
		return r, true, nil
	}
	value, closer, err := t.q.s.db.Get(layout.OnceRow(id))
	if errors.Is(err, pebble.ErrNotFound) {
		return Result{}, false, nil
	}
	if err != nil {
		return Result{}, false, t.fail(readError("read result of an idempotent write", err))
	}
	r, err = layout.DecodeResult(value)
	r.Reply = append([]byte(nil), r.Reply...)
	if err = errors.Join(err, closer.Close()); err != nil {
		return Result{}, false, t.fail(fmt.Errorf("read result of id %q: %w", id, err))
	}
	return r, true, nil
}

// PutResult keeps r for id.
func (t *Txn) PutResult(id []byte, r Result) error {
	if len(id) == 0 || len(id) > MaxIDBytes || len(r.Reply) > MaxReplyBytes || r.ExpireAt <= 0 {
		return t.fail(fmt.Errorf("result of id %q with %d bytes until %d: %w", id, len(r.Reply), r.ExpireAt, ErrTooLarge))
	}
	old, present, err := t.Result(id)
	if err != nil {
		return err
	}
	if present {
		t.payload.OnceOp(layout.KindDelete, layout.OnceExpiryRow(old.ExpireAt, id), nil)
	}
	t.payload.OnceOp(layout.KindSet, layout.OnceRow(id), layout.AppendResult(nil, r))
	t.payload.OnceOp(layout.KindSet, layout.OnceExpiryRow(r.ExpireAt, id), []byte{})
	r.Reply = append([]byte(nil), r.Reply...)
	t.once = append(t.once, ownOnce{id: string(id), result: r})
	return nil
}

// DropResult removes the result of id if its time is over at Now, and reports whether it did.
func (t *Txn) DropResult(id []byte) (bool, error) {
	r, present, err := t.Result(id)
	if err != nil || !present || !layout.ExpiredAt(r.ExpireAt, t.nowMs) {
		return false, err
	}
	t.payload.OnceOp(layout.KindDelete, layout.OnceRow(id), nil)
	t.payload.OnceOp(layout.KindDelete, layout.OnceExpiryRow(r.ExpireAt, id), nil)
	t.once = append(t.once, ownOnce{id: string(id), deleted: true})
	return true, t.raiseWatermark(id, r)
}

// Changed reports whether the record has effects so far.
func (t *Txn) Changed() bool { return t.err == nil && t.payload.N > 0 }

// ExpiredResults returns up to limit ids whose results may go at now and that no record in flight touches. They are candidates: DropResult decides.
func (q *Sequencer) ExpiredResults(now time.Time, limit int) ([][]byte, error) {
	ids, err := q.due(&q.expiringResults, now, limit, func(id []byte) bool { _, ok := q.over.once.by[string(id)]; return ok })
	for _, p := range q.over.once.by {
		if !p.deleted {
			q.expiringResults.soonest = min(q.expiringResults.soonest, p.result.ExpireAt)
		}
	}
	return ids, err
}

// once counts a row of results by id.
func (v *verifier) once(key, value []byte) {
	if err := (layout.Operation{Kind: layout.KindSet, Key: key, Value: value}).CheckOnce(); err != nil {
		v.problem("row %q: %v", key, err)
		return
	}
	if layout.Row(key[0]) == layout.RowOnceExpiry {
		at, id := layout.SplitExpiryRow(key)
		v.idRows++
		v.idIndex += expiryHash(at, id)
		return
	}
	r, err := layout.DecodeResult(value)
	if err != nil {
		v.problem("row %q: %v", key, err)
		return
	}
	v.ids++
	v.idSum += expiryHash(r.ExpireAt, key[1:])
}
