package migrate

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/rdbconv"
	"repld/wal"
)

// activeTerm lasts from one promotion of this node to its next. Every record is written through a
// term, so work that stalled while the role was elsewhere cannot continue when the role returns
// (R24).
type activeTerm struct {
	*Importer
	termCtx context.Context // canceled with errRoleChanged
	end     context.CancelCauseFunc
}

var errRoleChanged = errors.New("the active changed during the operation: repeat the command")

// nextTerm ends the current term and begins another.
func (i *Importer) nextTerm() *activeTerm {
	tm := &activeTerm{Importer: i}
	tm.termCtx, tm.end = context.WithCancelCause(context.Background())
	i.role.Lock()
	defer i.role.Unlock()
	if i.role.current != nil {
		i.role.current.end(errRoleChanged)
	}
	i.role.current = tm
	return tm
}

// enterTerm returns the current term and a context that ends with it. The caller must call leave.
func (i *Importer) enterTerm(ctx context.Context) (tm *activeTerm, bound context.Context, leave func()) {
	i.role.Lock()
	tm = i.role.current
	i.role.Unlock()
	bound, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(tm.termCtx, func() { cancel(errRoleChanged) })
	return tm, bound, func() { stop(); cancel(nil) }
}

// unlockAtEnd releases busy when the term ends or unlock is called, whichever comes first.
func (tm *activeTerm) unlockAtEnd() (unlock func()) {
	once := sync.OnceFunc(tm.busy.Unlock)
	stop := context.AfterFunc(tm.termCtx, once)
	return func() { stop(); once() }
}

// submit evaluates fn as one record, unless the term has ended, and calls done with the outcome.
func (tm *activeTerm) submit(ctx context.Context, fn func(*kv.Txn) error, done func(error)) {
	tm.o.Submit(ctx, func(seq backend.Sequence) error {
		if tm.termCtx.Err() != nil {
			return errRoleChanged
		}
		return seq.Record(rdbconv.LoadTime, fn)
	}, func(_ wal.LSN, err error) { done(err) })
}

// commitRecord writes one record and waits until it is committed.
func (tm *activeTerm) commitRecord(ctx context.Context, fn func(*kv.Txn) error) error {
	done := make(chan error, 1)
	tm.submit(ctx, fn, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// requireCurrent makes fn a record of m's operation: it fails with ErrNoImport once that operation
// is over.
func (m migrationMark) requireCurrent(fn func(*kv.Txn) error) func(*kv.Txn) error {
	return func(t *kv.Txn) error {
		if now, ok, err := readMark(t); err != nil || !ok || !now.sameOperation(m) {
			return cmp.Or(err, ErrNoImport)
		}
		return fn(t)
	}
}

// updateMark commits m as the new mark of its operation.
func (tm *activeTerm) updateMark(ctx context.Context, m migrationMark) error {
	return tm.commitRecord(ctx, m.requireCurrent(func(t *kv.Txn) error { return storeMark(t, m) }))
}

// latestMark returns the mark as the records in flight leave it, once they are committed.
func (tm *activeTerm) latestMark(ctx context.Context) (m migrationMark, ok bool, err error) {
	err = tm.commitRecord(ctx, func(t *kv.Txn) (err error) { m, ok, err = readMark(t); return err })
	return m, ok, err
}
