package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/pubsub"
	"repld/wal"
)

// fakeBackend is a group of one node without a log: a submission is applied to a real state in
// memory before Submit returns, and done comes in order from another goroutine.
type fakeBackend struct {
	store   *kv.Store
	watches backend.WatchTable
	done    chan func()
	stale   atomic.Bool // makes ConfirmActive return false
	refused atomic.Int64
	// If set, reads need a confirmation, and their requests are sent here.
	confirmations atomic.Pointer[chan func(confirmed bool)]
	applied       func([]*wal.Frame) // called with applied frames; may be nil
	beforeApply   func([]*wal.Frame) // stands for the log, which is never behind the state

	mu struct { // the sequencer lock
		sync.Mutex
		seq     *kv.Evaluator
		end     wal.Position
		records []wal.Record
		waits   backend.WaitTable
		waited  bool // the submission blocked, and completes through its waiter
		serving bool
		served  []*backend.Waiter
		hubs    []*pubsub.Hub // of the servers
	}

	knobs struct {
		sync.Mutex
		status  backend.Status
		refuse  error // fails Submit before fn runs
		result  error // fails Submit after fn ran; nothing is applied
		viewErr error
		acked   func(ctx context.Context, lsn wal.LSN, n int) int
		handed  []string // targets passed to Switchover
	}
}

func newFake(t testing.TB) *fakeBackend {
	t.Helper()
	// Short collections get removed ranges too.
	return newFakeWith(t, kv.Options{FS: vfs.NewMem(), MaxDeletedElements: 4})
}

func newFakeWith(t testing.TB, o kv.Options) *fakeBackend {
	t.Helper()
	o.Dir, o.OnFatal = "state", func(err error) { t.Errorf("state: %v", err) }
	store, err := kv.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeBackend{store: store, done: make(chan func(), 4096)}
	f.startSequencer()
	f.knobs.status = backend.Status{
		Cluster: "c", Group: "default", Node: "a", Incarnation: "i", Version: "test", Role: backend.RoleActive, Epoch: 7, Active: "a",
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for fn := <-f.done; fn != nil; fn = <-f.done {
			fn()
		}
	}()
	t.Cleanup(func() {
		f.done <- nil // not closed, because Server.Close does not wait for calls of EndWait
		<-stopped
		if err := store.Close(); err != nil {
			t.Errorf("close state: %v", err)
		}
	})
	return f
}

// startSequencer installs a sequencer with empty caches.
func (f *fakeBackend) startSequencer() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.seq = f.store.NewEvaluator()
	f.mu.seq.OnTouch(func(db int, key []byte, how kv.TouchKind) {
		f.watches.Touch(db, key, how, f.mu.seq)
		f.mu.waits.Touch(db, key, how)
	})
}

func (f *fakeBackend) View(now time.Time) (backend.View, error) {
	f.knobs.Lock()
	err := f.knobs.viewErr
	f.knobs.Unlock()
	if err != nil {
		f.refused.Add(1)
		return nil, err
	}
	return &countedView{ReadView: f.store.View(now)}, nil
}

// countedView panics if it is closed while an iterator is open.
type countedView struct {
	*kv.ReadView
	open int
}

type countedIter struct {
	kv.Iterator
	v *countedView
}

func (v *countedView) Iter(o kv.RangeOptions) (kv.Iterator, error) {
	it, err := v.ReadView.Iter(o)
	if err != nil {
		return nil, err
	}
	v.open++
	return countedIter{it, v}, nil
}

func (i countedIter) Close() error {
	i.v.open--
	return i.Iterator.Close()
}

func (v *countedView) Close() error {
	if v.open > 0 {
		panic("a view is closed while it is read")
	}
	return v.ReadView.Close()
}

func (f *fakeBackend) LookAhead(l *kv.Lookahead) {
	f.mu.Lock()
	f.mu.seq.SelectUnknown(l)
	f.mu.Unlock()
	l.Read()
}

func (f *fakeBackend) Submit(_ context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	f.knobs.Lock()
	refuse, result := f.knobs.refuse, f.knobs.result
	f.knobs.Unlock()
	if refuse != nil {
		f.refused.Add(1)
		done(0, refuse)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.waited = false
	err := fn(fakeSequence{f, result != nil})
	if err == nil {
		err = result
	}
	if len(f.mu.records) > 0 {
		err = errors.Join(err, f.applyLocked())
	}
	lsn := f.mu.end.LSN
	for _, w := range f.mu.served {
		f.done <- func() { w.Done(lsn, err) }
	}
	f.mu.served = nil
	if _, refused := errors.AsType[*backend.Error](err); refused && !f.mu.waited {
		done(lsn, err)
	} else if !f.mu.waited {
		f.done <- func() { done(lsn, err) }
	}
}

// onApplied sets the function that is called with applied frames. A server may be running.
func (f *fakeBackend) onApplied(notify func([]*wal.Frame)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied = notify
}

func (f *fakeBackend) addHub(hub *pubsub.Hub) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.hubs = append(f.mu.hubs, hub)
}

func (f *fakeBackend) applyLocked() error {
	frame, err := wal.EncodeFrame(f.mu.end, wal.FrameOptions{Epoch: 7, Codec: wal.CodecNone, Time: time.Now()}, f.mu.records)
	if err != nil {
		return err
	}
	f.mu.records = f.mu.records[:0]
	if f.beforeApply != nil {
		f.beforeApply([]*wal.Frame{frame})
	}
	if err := f.store.Apply([]*wal.Frame{frame}); err != nil {
		return err
	}
	f.mu.end = frame.End()
	f.mu.seq.MarkApplied(f.mu.end.LSN)
	for _, hub := range f.mu.hubs {
		hub.Applied(f.mu.end.LSN)
	}
	if f.applied != nil {
		f.applied([]*wal.Frame{frame})
	}
	return nil
}

// ConfirmActive implements Backend.
func (f *fakeBackend) ConfirmActive() bool { return !f.stale.Load() }

// requireConfirmations makes reads wait, and returns their requests.
func (f *fakeBackend) requireConfirmations() chan func(confirmed bool) {
	requests := make(chan func(bool), 1000)
	f.confirmations.Store(&requests)
	return requests
}

func (f *fakeBackend) NeedsConfirmation() bool { return f.confirmations.Load() != nil && f.Active() }

func (f *fakeBackend) Confirm(done func(bool)) { *f.confirmations.Load() <- done }

func (f *fakeBackend) Committed() wal.LSN { return f.Status().Committed }

func (f *fakeBackend) TryConfirmActive() bool { return f.ConfirmActive() }

// Ready implements Backend.
func (f *fakeBackend) Ready() bool { return true }

func (f *fakeBackend) ReadyToRead() bool { return true }

func (f *fakeBackend) Unwatch(w *backend.Watcher) { f.watches.Remove(w) }

func (f *fakeBackend) WaitAcked(ctx context.Context, _ wal.Epoch, lsn wal.LSN, n int) int {
	f.knobs.Lock()
	fn := f.knobs.acked
	f.knobs.Unlock()
	if fn != nil {
		return fn(ctx, lsn, n)
	}
	<-ctx.Done()
	return 0
}

func (f *fakeBackend) Active() bool { return f.Status().Role == backend.RoleActive }

func (f *fakeBackend) Status() backend.Status {
	f.knobs.Lock()
	defer f.knobs.Unlock()
	status := f.knobs.status
	status.Local = f
	return status
}

func (f *fakeBackend) Details() backend.Details {
	return backend.Details{WatchedKeys: f.watches.Keys()}
}

func (f *fakeBackend) LocalView(now time.Time) (backend.LocalView, error) {
	return f.store.View(now), nil
}

func (f *fakeBackend) Switchover(_ context.Context, to string) error {
	f.knobs.Lock()
	defer f.knobs.Unlock()
	f.knobs.handed = append(f.knobs.handed, to)
	return nil
}

func (f *fakeBackend) set(fn func(f *fakeBackend)) {
	f.knobs.Lock()
	defer f.knobs.Unlock()
	fn(f)
}

// EndWait implements Backend.
func (f *fakeBackend) EndWait(w *backend.Waiter, why error) bool {
	f.mu.Lock()
	waited := f.mu.waits.Remove(w)
	f.mu.Unlock()
	if waited {
		f.done <- func() { w.Done(0, why) }
	}
	return waited
}

type fakeSequence struct {
	f       *fakeBackend
	discard bool // drop the effects, as if the log had refused them
}

func (q fakeSequence) Record(now time.Time, fn func(t *kv.Txn) error) error {
	txn := q.f.mu.seq.Begin(now)
	defer txn.Abort()
	if err := fn(txn); err != nil {
		return err
	}
	effects := txn.Effects()
	if effects == nil || q.discard {
		return txn.Missed()
	}
	lsn := q.f.mu.end.LSN + wal.LSN(len(q.f.mu.records)) + 1
	q.f.mu.records = append(q.f.mu.records, wal.Record{LSN: lsn, Kind: txn.RecordKind(), Payload: slices.Clone(effects)})
	txn.Commit(lsn)
	if !q.f.mu.serving && q.f.mu.waits.Ready() {
		q.f.mu.serving = true
		q.f.mu.waits.ServeReady(q, func(w *backend.Waiter) { q.f.mu.served = append(q.f.mu.served, w) })
		q.f.mu.serving = false
	}
	return nil
}

func (q fakeSequence) Wait(db int, keys [][]byte, w *backend.Waiter) {
	q.f.mu.waits.Add(w, db, keys)
	q.f.mu.waited = q.f.mu.waited || !q.f.mu.serving
}

func (q fakeSequence) Epoch() wal.Epoch { return 7 }

func (q fakeSequence) Watch(db int, keys [][]byte, w *backend.Watcher) { q.f.watches.Add(db, keys, w) }
