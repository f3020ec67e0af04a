package intake

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/psync"
	"repld/internal/redis/resp"
	"repld/internal/redis/transfer"
	"repld/wal"
)

// Options are what an Intake needs of its group.
type Options struct {
	// Submit is that of the sequencer, for the group itself.
	Submit func(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error))
	// Keep refuses what clients write, nil: no more.
	Keep func(why error)
	// Active reports whether this node is the active.
	Active func() bool
	// Setting is one that the state has.
	Setting func(name string) (value string, ok bool)
	// Loader writes with the commands that clients have; nil until there are any.
	Loader func() *transfer.Loader
	// Drain waits until a Redis that follows this node, named by its master_replid, holds all that is visible.
	Drain func(ctx context.Context, id string) error
	// Keys are the numbers of keys in the databases that have any.
	Keys func() (map[int]int64, error)
	// Alarm tells the operator what is wrong, "": nothing any more.
	Alarm func(text string)
	// Audit notes what a client has asked for, and then how it came out.
	Audit func(what string) (done func(error))
	// Dir is where what a source sends waits until it is read; Room says why there is none for so many bytes.
	Dir  string
	Room func(bytes int64) error
	// Cluster is the name of this one.
	Cluster string
	// Sandbox is set in a drill, which ends an interrupted merge as a successor would.
	Sandbox bool
	Logger  *slog.Logger
}

// Intake is what a group takes in from elsewhere.
type Intake struct {
	o       Options
	loading atomic.Bool
	source  atomic.Pointer[psync.Source] // that is followed; nil: none
	handed  atomic.Bool                  // writes were handed back
	asked   chan struct{}                // capacity 1: a Sentinel wants the cut-over
	busy    sync.Mutex                   // by whoever writes on behalf of mark
	look    chan struct{}                // capacity 1: there may be a mark that nobody works on
	state   progress
	cutting sync.Mutex // one CutOver or Abort at a time
	role    struct {
		sync.Mutex // also held by shut, so that an ended term cannot open or close the group
		current    *term
	}
	link struct {
		sync.Mutex
		end  context.CancelFunc // of the link to the source, nil if there is none
		held bool               // nobody may begin one
	}
}

// New makes the Intake of a group.
func New(o Options) *Intake {
	i := &Intake{o: o, look: make(chan struct{}, 1), asked: make(chan struct{}, 1)}
	i.nextTerm()
	return i
}

// Timeless reports whether expiry is suspended: a Redis has the writes, or keys are being loaded.
func (i *Intake) Timeless() bool {
	return i.source.Load() != nil || i.handed.Load() || i.loading.Load()
}

// Loading reports whether the state is half a file, which nobody may read.
func (i *Intake) Loading() bool { return i.loading.Load() }

// Opened is told that this node is about to let clients write. It must be called before the
// sequencer admits a record of the new epoch.
func (i *Intake) Opened() {
	m, ok := i.mark()
	i.nextTerm().shut(ok, m)
	i.state.linked.Store(false)
	if ok {
		i.wake()
	}
}

// shut keeps clients out while there is a mark: they may read once a source is followed closely.
func (tm *term) shut(yes bool, m mark) {
	tm.role.Lock()
	defer tm.role.Unlock()
	if tm.role.current != tm {
		return
	}
	tm.handed.Store(yes && m.Back != nil)
	if yes {
		tm.source.Store(m.Source)
	} else {
		tm.source.Store(nil)
	}
	switch {
	case !yes:
		tm.loading.Store(false)
		tm.o.Keep(nil)
		return
	case m.Back != nil:
		tm.o.Keep(resp.Errorf("READONLY", "This cluster has handed its writes back to %s: write there", m.Back))
	case m.Source == nil:
		tm.o.Keep(resp.Errorf("LOADING", "The file %.100q is being imported. Nothing was written", m.File))
	case m.ID == "":
		tm.o.Keep(resp.Errorf("LOADING", "The dataset of %s is being imported. Nothing was written", m.Source))
	default:
		tm.o.Keep(resp.Errorf("READONLY", "This cluster replicates from %s: write there until the operator cuts over (replctl import --cut-over)", m.Source))
	}
	tm.loading.Store(m.partial())
}

// retry is between two tries to end what was broken off.
const retry = time.Second

// Run ends imports that were broken off, and follows a source, while this node is the active.
func (i *Intake) Run(ctx context.Context) error {
	var sentinels sync.WaitGroup
	defer sentinels.Wait()
	sentinels.Go(func() { i.obey(ctx) })
	again := time.NewTimer(0)
	defer again.Stop()
	for {
		select {
		case <-i.look:
		case <-again.C:
		case <-ctx.Done():
			return nil
		}
		if !i.busy.TryLock() {
			again.Reset(retry)
			continue
		}
		// Opened wakes this loop before Active is true, so the sequencer decides whether to work.
		more := i.settle(ctx)
		i.busy.Unlock()
		if !i.o.Active() {
			i.o.Alarm("")
		} else if more {
			again.Reset(retry)
		}
	}
}

// settle works on the mark, and reports whether something is left to be done.
func (i *Intake) settle(ctx context.Context) bool {
	tm, ctx, leave := i.enter(ctx)
	defer leave()
	m, ok, err := tm.latest(ctx)
	if err != nil {
		return true
	}
	tm.shut(ok, m)
	foreign := m.Cluster != i.o.Cluster
	switch {
	case !ok:
		i.o.Alarm("")
		return false
	case foreign && !m.partial():
		return tm.forget(ctx, m) != nil
	case i.restoredMerge(m):
		i.o.Alarm(errRestoredMerge.Error() + ". To serve it as it is: replctl import --abort --force")
		return false
	case m.Back != nil:
		i.o.Alarm(m.handBackProblem())
		return m.pending()
	case m.Source != nil && !foreign:
		tm.follow(ctx, m)
		return true
	}
	if err = tm.undo(ctx, m); err != nil {
		i.o.Logger.Warn("failed to remove an interrupted import", "error", err)
	}
	return err != nil
}

var errRestoredMerge = errors.New("this cluster was restored to a moment during an import with " +
	"--merge, and may hold only a part of the file: restore another moment")

// restoredMerge reports whether m is an incomplete merge in a restored cluster. It cannot be
// undone, and the original command may have reported success, so the operator decides (R24).
func (i *Intake) restoredMerge(m mark) bool {
	return m.Cluster != i.o.Cluster && m.Merge && m.partial() && !i.o.Sandbox
}

// forget removes another cluster's mark from a complete copy of its state.
func (tm *term) forget(ctx context.Context, m mark) error {
	err := tm.record(ctx, m.guard(dropMark))
	if err == nil {
		tm.o.Logger.Warn("this state was copied from a cluster during an import; keeping the data without resuming the import", "cluster", m.Cluster, "source", m.Source)
		tm.shut(false, m)
	}
	return err
}

// undo removes an import and its mark; of a merge, only the incomplete key. If the mark is gone,
// the keys belong to clients, and undo fails with ErrNothing.
func (tm *term) undo(ctx context.Context, m mark) error {
	err := tm.record(ctx, m.guard(func(t *kv.Txn) error {
		if err := m.removeData(t); err != nil {
			return err
		}
		return dropMark(t)
	}))
	if err == nil {
		tm.o.Logger.Warn("import was aborted", "file", m.File, "removed", !m.Merge)
		tm.shut(false, m)
	}
	return err
}

func (m mark) removeData(t *kv.Txn) error {
	if !m.Merge {
		return errors.Join(m.removeSourceLibraries(t), t.Clear())
	}
	if m.Op == "" { // older releases use no staging key
		return nil
	}
	for db := range kv.Databases {
		t.Use(db)
		if _, err := t.Delete(m.stagingKey()); err != nil {
			return err
		}
	}
	return nil
}

// stream has records written one behind the other, without waiting for each.
type stream struct {
	*term
	op    mark // the operation that the records belong to
	ctx   context.Context
	slots chan struct{}
	err   atomic.Pointer[error]
}

// inFlight is how many records may be on their way.
const inFlight = 16

func (tm *term) newStream(ctx context.Context, op mark) *stream {
	return &stream{term: tm, op: op, ctx: ctx, slots: make(chan struct{}, inFlight)}
}

// write evaluates fn before it returns. Its error may be that of an earlier record.
func (s *stream) write(fn func(*kv.Txn) error) error { return s.writeThen(fn, func() {}) }

// writeThen is write, and calls then when the record is committed.
func (s *stream) writeThen(fn func(*kv.Txn) error, then func()) error {
	select {
	case s.slots <- struct{}{}:
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
	s.submit(s.ctx, s.op.guard(fn), func(err error) {
		if err != nil {
			s.err.CompareAndSwap(nil, &err)
		} else if s.err.Load() == nil {
			then()
		}
		<-s.slots
	})
	return s.failed()
}

func (s *stream) failed() error {
	if err := s.err.Load(); err != nil {
		return fmt.Errorf("import: %w", *err)
	}
	return nil
}

// wait waits until all records are committed.
func (s *stream) wait() error {
	for range inFlight {
		select {
		case s.slots <- struct{}{}:
		case <-s.ctx.Done():
			return errors.Join(s.failed(), context.Cause(s.ctx))
		}
	}
	for range inFlight {
		<-s.slots
	}
	return s.failed()
}
