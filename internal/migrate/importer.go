package migrate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/slots"
	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/psyncclient"
	"repld/internal/redis/rdbconv"
	"repld/internal/redis/resp"
	"repld/wal"
)

// Options hold the dependencies of an Importer.
type Options struct {
	// Submit submits an internal write to the sequencer.
	Submit func(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error))
	// BlockClients rejects client writes with why. A nil error allows them again.
	BlockClients func(why error)
	// Active reports whether this node is the active.
	Active func() bool
	// Setting returns a setting from the replicated state.
	Setting func(name string) (value string, ok bool)
	// Loader returns a loader that writes through the server's commands, or nil if there is no
	// server yet.
	Loader func() *rdbconv.Loader
	// Drain waits until the Redis replica with the given master_replid has all visible writes.
	Drain func(ctx context.Context, id string) error
	// Keys returns the number of keys in each non-empty database.
	Keys func() (map[int]int64, error)
	// Slots returns the slots that the group serves, or nil outside cluster mode. It is optional.
	Slots func() (*slots.Set, error)
	// Resharding reports whether the group takes part in a reshard. It is optional.
	Resharding func(Settings) (bool, error)
	// Alarm raises the import alarm, or clears it if text is empty.
	Alarm func(text string)
	// Audit records a client's request. The returned function records the result.
	Audit func(what string) (done func(error))
	// Dir is the directory in which data from the source is spooled. CheckSpace returns an error if
	// there is no space for a spool file of the given size.
	Dir        string
	CheckSpace func(bytes int64) error
	// Cluster is the name of this cluster.
	Cluster string
	// Sandbox is set in a drill, which ends an interrupted merge as a successor would.
	Sandbox bool
	Logger  *slog.Logger
}

// Importer runs the imports, cut-overs and hand-backs of a group.
type Importer struct {
	o          Options
	loading    atomic.Bool
	source     atomic.Pointer[psyncclient.Source] // source of the live import; nil: none
	handedBack atomic.Bool                        // writes were handed back
	// Capacity 1; a Sentinel has requested the cut-over.
	cutOverRequests chan struct{}
	// Held while writing the records of an operation.
	busy sync.Mutex
	// Capacity 1; tells Run that a mark may need work.
	wakeup    chan struct{}
	state     progress
	shards    atomic.Pointer[shardLinks] // nil unless links to a Redis Cluster run
	cutOverMu sync.Mutex                 // serializes CutOver, HandBack and Abort
	role      struct {
		// Also held by restrictClients, so that an ended term cannot open or close the group.
		sync.Mutex
		current *activeTerm
	}
	link struct {
		sync.Mutex
		end  context.CancelFunc // closes the link to the source; nil if there is none
		held bool               // no new link may be opened
	}
}

// New returns the Importer of a group.
func New(o Options) *Importer {
	i := &Importer{o: o, wakeup: make(chan struct{}, 1), cutOverRequests: make(chan struct{}, 1)}
	i.nextTerm()
	return i
}

// ExpirySuspended reports whether expiry is suspended because Redis owns the writes or keys are
// being loaded.
func (i *Importer) ExpirySuspended() bool {
	return i.source.Load() != nil || i.handedBack.Load() || i.loading.Load()
}

// Loading reports whether the state holds a partial import, which clients must not read.
func (i *Importer) Loading() bool { return i.loading.Load() }

// Unfinished reports whether an import or a hand-back is beginning, or has a mark.
func (i *Importer) Unfinished() bool {
	restricts := i.ExpirySuspended() // first, because it is set before the mark is written
	_, marked := i.committedMark()
	return restricts || marked
}

// OnPromoted notifies the Importer that this node is about to accept client writes. It must be
// called before the sequencer admits a record of the new epoch.
func (i *Importer) OnPromoted() {
	m, ok := i.committedMark()
	i.nextTerm().restrictClients(ok, m)
	i.state.linked.Store(false)
	i.state.broken.Store(false) // the error may be that of an earlier import
	i.state.problem.Store(nil)
	if ok {
		i.wake()
	}
}

// restrictClients blocks clients while there is a mark, or unblocks them. Reads are allowed once a
// live import has loaded the snapshot.
func (tm *activeTerm) restrictClients(yes bool, m migrationMark) {
	tm.role.Lock()
	defer tm.role.Unlock()
	if tm.role.current != tm {
		return
	}
	tm.handedBack.Store(yes && m.Back != nil)
	if yes {
		tm.source.Store(m.Source)
	} else {
		tm.source.Store(nil)
	}
	switch {
	case !yes:
		tm.loading.Store(false)
		tm.o.BlockClients(nil)
		return
	case m.Back != nil:
		tm.o.BlockClients(resp.Errorf("READONLY", "This cluster has handed its writes back to %s: write there", m.Back))
	case m.Source == nil:
		tm.o.BlockClients(resp.Errorf("LOADING", "The file %.100q is being imported. Nothing was written", m.File))
	case m.ID == "":
		tm.o.BlockClients(resp.Errorf("LOADING", "The dataset of %s is being imported. Nothing was written", m.Source))
	default:
		tm.o.BlockClients(resp.Errorf("READONLY", "This cluster replicates from %s: write there until the operator cuts over (replctl import --cut-over)", m.Source))
	}
	tm.loading.Store(m.isPartialImport())
}

// retryInterval is the delay between attempts to resume or undo an interrupted operation.
const retryInterval = time.Second

// Run undoes interrupted imports and runs live imports while this node is the active.
func (i *Importer) Run(ctx context.Context) error {
	var sentinels sync.WaitGroup
	defer sentinels.Wait()
	sentinels.Go(func() { i.serveSentinelRequests(ctx) })
	again := time.NewTimer(0)
	defer again.Stop()
	for {
		select {
		case <-i.wakeup:
		case <-again.C:
		case <-ctx.Done():
			return nil
		}
		if !i.busy.TryLock() {
			again.Reset(retryInterval)
			continue
		}
		// Opened wakes this loop before Active is true, so the sequencer decides whether to work.
		more := i.reconcile(ctx)
		i.busy.Unlock()
		if !i.o.Active() {
			i.o.Alarm("")
		} else if more {
			again.Reset(retryInterval)
		}
	}
}

// reconcile continues or undoes the operation that the mark describes, and reports whether work
// remains.
func (i *Importer) reconcile(ctx context.Context) bool {
	tm, ctx, leave := i.enterTerm(ctx)
	defer leave()
	m, ok, err := tm.latestMark(ctx)
	if err != nil {
		return true
	}
	tm.restrictClients(ok, m)
	foreign := m.Cluster != i.o.Cluster
	switch {
	case !ok:
		i.o.Alarm("")
		return false
	case foreign && m.isSealed(), foreign && !m.isPartialImport():
		return tm.dropForeignMark(ctx, m) != nil
	case i.isRestoredMerge(m):
		i.o.Alarm(errRestoredMerge.Error() + ". To serve it as it is: replctl import --abort --force")
		return false
	case m.Back != nil:
		i.o.Alarm(m.handBackAlarm())
		return m.isUnconfirmedHandBack()
	case m.Source != nil && !foreign:
		tm.follow(ctx, m)
		return true
	}
	if err = tm.undoImport(ctx, m); err != nil {
		i.o.Logger.Warn("failed to remove an interrupted import", "error", err)
	}
	return err != nil
}

var errRestoredMerge = errors.New("this cluster was restored to a moment during an import with " +
	"--merge, and may hold only a part of the file: restore another moment")

// isRestoredMerge reports whether m is an incomplete merge in a restored cluster. It cannot be
// undone, and the original command may have reported success, so the operator decides (R24).
func (i *Importer) isRestoredMerge(m migrationMark) bool {
	return m.Cluster != i.o.Cluster && m.Merge && m.isPartialImport() && !i.o.Sandbox
}

// dropForeignMark removes another cluster's mark from a complete copy of its state.
func (tm *activeTerm) dropForeignMark(ctx context.Context, m migrationMark) error {
	err := tm.commitRecord(ctx, m.requireCurrent(dropMark))
	if err == nil {
		tm.o.Logger.Warn("this state was copied from a cluster during an import; keeping the data without resuming the import", "cluster", m.Cluster, "source", m.Source)
		tm.restrictClients(false, m)
	}
	return err
}

// undoImport removes an import and its mark. For a merge, it removes only the incomplete key. If
// the mark is gone, the keys belong to clients, and undo fails with ErrNoImport.
func (tm *activeTerm) undoImport(ctx context.Context, m migrationMark) error {
	err := tm.commitRecord(ctx, m.requireCurrent(func(t *kv.Txn) error {
		if err := m.removeData(t); err != nil {
			return err
		}
		return dropMark(t)
	}))
	if err == nil {
		tm.o.Logger.Warn("import was aborted", "file", m.File, "removed", !m.Merge)
		tm.restrictClients(false, m)
	}
	return err
}

func (m migrationMark) removeData(t *kv.Txn) error {
	if !m.Merge {
		return errors.Join(m.removeSourceLibraries(t), t.Clear())
	}
	if m.Op == "" { // older releases use no staging key
		return nil
	}
	for db := range kv.Databases {
		t.SelectDB(db)
		if _, err := t.Delete(m.stagingKey()); err != nil {
			return err
		}
	}
	return nil
}

// recordPipeline pipelines records: it writes them in order without waiting for each to commit.
type recordPipeline struct {
	*activeTerm
	op     migrationMark // the operation that the records belong to
	ctx    context.Context
	window *window
	err    atomic.Pointer[error]
}

func (tm *activeTerm) newPipeline(ctx context.Context, op migrationMark) *recordPipeline {
	return &recordPipeline{activeTerm: tm, op: op, ctx: ctx, window: newWindow()}
}

// write evaluates fn before it returns. Its error may be that of an earlier record.
func (s *recordPipeline) write(fn func(*kv.Txn) error) error { return s.writeThen(fn, func() {}) }

// writeThen is like write, and calls then when the record is committed.
func (s *recordPipeline) writeThen(fn func(*kv.Txn) error, then func()) error {
	if err := s.window.enter(s.ctx); err != nil {
		return err
	}
	size := 0
	measured := func(t *kv.Txn) error {
		err := fn(t)
		s.window.grow(t.Size() - size) // fn may run again
		size = t.Size()
		return err
	}
	s.submit(s.ctx, s.op.requireCurrent(measured), func(err error) {
		if err != nil {
			s.err.CompareAndSwap(nil, &err)
		} else if s.err.Load() == nil {
			then()
		}
		s.window.leave(size)
	})
	return s.loadErr()
}

func (s *recordPipeline) loadErr() error {
	if err := s.err.Load(); err != nil {
		return fmt.Errorf("import: %w", *err)
	}
	return nil
}

// wait waits until all records are committed.
func (s *recordPipeline) wait() error {
	if err := s.window.drain(s.ctx); err != nil {
		return errors.Join(s.loadErr(), err)
	}
	return s.loadErr()
}
