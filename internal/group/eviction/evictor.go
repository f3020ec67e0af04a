package eviction

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"
	"weak"

	"repld/internal/base/quiesce"
	"repld/internal/group/alarms"
	"repld/internal/group/background"
	"repld/internal/group/store"
	"repld/internal/group/writes"
	"repld/internal/kv"
	"repld/internal/redis/glob"
)

// Names of the alarms.
const (
	AlarmFull    = "size-limit-reached"
	AlarmPending = "size-limit-pending"
)

// JobName is the name of the job that evicts.
const JobName = "eviction"

const (
	// retryDelay is the least time between two searches that find nothing to evict.
	retryDelay = 20 * time.Millisecond

	keysPerRecord = 1000
	rowsPerScan   = 20_000 // expiry index rows

	alarmAfter      = 5 * time.Minute
	alarmAfterCount = 24 * time.Hour // it reads all data
)

// Options hold the dependencies of an Evictor.
type Options struct {
	Limit Limit // from this node's configuration
	// RecencyBytes bounds the memory in which an LRU policy tracks the use of keys.
	RecencyBytes int64
	// PeerLimits returns the configured limit of every other data node, or an error.
	PeerLimits func(context.Context) (map[string]Limit, error)
	Seq        *writes.Sequencer
	State      *store.State
	Now        func() time.Time
	Active     func() bool
	Suspended  func() bool                 // reports whether an import controls the keys
	Evicted    func(t *kv.Txn, row []byte) // notifies clients
	Quiescence *quiesce.Signal
	Alarms     *alarms.Registry
	Logger     *slog.Logger
}

// Evictor enforces the size limit while its node is active.
type Evictor struct {
	o          Options
	configured atomic.Pointer[Limit]
	reloaded   atomic.Pointer[Limit] // the result of a reload on the active, until it is stored
	compared   atomic.Bool           // this active has tried to store the configured limit
	evicted    atomic.Uint64
	sweeper    atomic.Pointer[sweeper] // nil unless this node is active under an LRU policy
	opened     chan struct{}           // wakes RunLimitUpdates

	nextPoll time.Time // when the peers may be asked again; belongs to RunLimitUpdates

	// The following fields belong to the jobs.
	uncounted background.Growth
	evicting  bool            // eviction has started and has not reached its target
	exhausted bool            // no key has been evicted since a search found none
	cursor    kv.ExpiryCursor // no evictable key precedes it
	// swept has been without removed ranges, so it knows the size of all that it has now.
	swept weak.Pointer[kv.Evaluator]
}

// New returns an Evictor.
func New(o Options) *Evictor {
	e := &Evictor{o: o, opened: make(chan struct{}, 1), uncounted: background.Growth{Allowed: allowedGrowth}}
	e.configured.Store(&o.Limit)
	return e
}

// EvictedKeyCount returns the number of keys that this process has evicted.
func (e *Evictor) EvictedKeyCount() uint64 { return e.evicted.Load() }

// Jobs returns the jobs for a background.Scheduler.
func (e *Evictor) Jobs() []background.Job {
	return []background.Job{
		// Evicts keys when the data is near its size limit.
		{Name: JobName, Step: e.step, AlarmAfter: alarmAfter},
		// Measures the data that was written before the size limit was set.
		{Name: "byte-count", Step: e.countStep, AlarmAfter: alarmAfterCount},
	}
}

// step evicts up to one record of keys.
func (e *Evictor) step(ctx context.Context, scale int) (p background.Progress, err error) {
	size, f, open := e.collectFacts()
	next := decide(f)
	if next == wait && size.Limit.Evicts() && (size.NearlyFull() || e.evicting) {
		return background.Progress{Behind: true, Pause: retryDelay, Pressure: e.pressure(size)}, nil
	}
	starts := size.NearlyFull() && !e.evicting
	e.evicting = size.NearlyFull() || e.evicting && size.Excess() > 0
	switch {
	case !open:
		return p, nil
	case !e.evicting || !size.Limit.Evicts():
	case next == withhold:
		err = errPostponed
	case size.Limit.Policy.IsLRU():
		p.More, p.Pause, err = e.sweepAndEvict(ctx, size, scale)
	case starts: // find out how far writes have moved the cursor back
		if err = e.evict(ctx, size.Limit, nil, e.cursor, nil); err != nil {
			break
		}
		fallthrough
	default:
		p.More, err = e.scanAndEvict(ctx, size)
	}
	e.exhausted = size.NearlyFull() && (e.exhausted || (err == nil && !p.More))
	if size.Limit.Policy != "" {
		e.o.Seq.Inspect(func(q *kv.Evaluator) { q.SetNothingToEvict(e.exhausted) })
	}
	if p.More = p.More && err == nil; errors.Is(err, errPostponed) {
		err = nil
	}
	if e.evicting && !p.More {
		p.Pause = max(p.Pause, retryDelay)
	}
	p.Pressure = e.pressure(size)
	switch {
	case !size.NearlyFull():
		e.o.Alarms.Clear(AlarmFull)
	case size.Full() && !p.More:
		e.o.Alarms.Raise(AlarmFull, fmt.Sprintf("the data has reached limits.size (%d bytes) and no key can be evicted: writes that add data are refused; delete keys or raise the limit", size.Limit.Bytes))
	}
	return p, err
}

// collectFacts returns false if writes are not admitted.
func (e *Evictor) collectFacts() (size kv.SizeStatus, f facts, open bool) {
	f = facts{configured: e.Configured(), compared: e.compared.Load(), suspended: e.o.Suspended()}
	now := e.o.Now()
	open = e.o.Seq.Inspect(func(q *kv.Evaluator) {
		size = q.SizeStatus()
		if !q.MayHaveRemoved() {
			e.swept = weak.Make(q)
		}
		f.inheritedRanges = e.swept.Value() != q
		due := min(q.Backlog(kv.WorkKeys).Due, q.Backlog(kv.WorkFields).Due)
		f.expiryLag = now.Sub(time.UnixMilli(due))
	})
	f.stored = size.Limit
	return size, f, open
}

func (e *Evictor) pressure(size kv.SizeStatus) float64 {
	pressure := float64(size.Excess()) / float64(max(size.Limit.Bytes/10, 1))
	if size.Limit.Policy == "" || e.exhausted {
		return min(1, pressure) // writes beyond the limit are refused instead of delayed
	}
	return pressure
}

func (e *Evictor) withState(fn func(*kv.Store) error) error {
	st, err := e.o.State.Acquire()
	if err != nil {
		return err
	}
	defer e.o.State.Release()
	return fn(st)
}

var errPostponed = errors.New("an import, a flush or a change of the limit is in progress")

// scanAndEvict evicts the next candidates, and reports whether there may be more.
func (e *Evictor) scanAndEvict(ctx context.Context, size kv.SizeStatus) (more bool, err error) {
	var found []kv.EvictionCandidate
	next := max(e.cursor, kv.ExpiryCursorAt(e.o.Now().UnixMilli())) // earlier keys have expired
	if !next.AtEnd() {
		err = e.withState(func(st *kv.Store) (err error) {
			found, next, err = st.EvictionCandidates(newScan(size, next))
			return err
		})
	}
	if err == nil {
		err = e.evict(ctx, size.Limit, found, next, nil)
	}
	more = len(found) > 0 || !e.cursor.AtEnd()
	if !more && !size.NearlyFull() {
		e.evicting = false // the target is out of reach
	}
	return more, err
}

func newScan(size kv.SizeStatus, from kv.ExpiryCursor) kv.EvictionScan {
	return kv.EvictionScan{
		From: from, Evictable: filter(size.Limit), Count: size.ByteCount,
		Bytes: size.Excess(), Keys: keysPerRecord, Rows: rowsPerScan,
	}
}

// evict deletes as many of the candidates as are still needed, in one record. It moves the cursor
// to next, or to the first evictable key before it. stillOld, if set, spares the keys that were
// used since the scan.
func (e *Evictor) evict(
	ctx context.Context, limit Limit, found []kv.EvictionCandidate, next kv.ExpiryCursor,
	stillOld func(row []byte) bool,
) error {
	evictable, deleted := filter(limit), uint64(0)
	err := e.o.Seq.Evict(ctx, e.o.Now(), func(q *kv.Evaluator, t *kv.Txn) error {
		size := q.SizeStatus()
		// The keys of a flushed database are counted until they are removed.
		if e.o.Suspended() || q.MayHaveAbandoned() || !size.Limit.Equal(limit) {
			return errPostponed
		}
		written := q.WatchEvictable(evictable)
		e.cursor, next = min(e.cursor, written), min(next, written)
		excess := size.Excess()
		deleted = 0 // the record may be evaluated again
		for _, c := range found {
			if excess <= 0 {
				next = min(next, c.Cursor)
				break
			}
			if stillOld != nil && !stillOld(c.Row) {
				continue
			}
			switch gone, err := t.Evict(c, evictable); {
			case err != nil:
				return err
			case gone:
				e.o.Evicted(t, c.Row)
				excess, deleted = excess-c.Bytes, deleted+1
			}
		}
		return nil
	})
	if err == nil {
		e.cursor = next
		e.evicted.Add(deleted)
		e.exhausted = e.exhausted && deleted == 0
	}
	return err
}

// filter selects the keys that match every list that l has.
func filter(l Limit) kv.KeyFilter {
	var patterns [][]byte
	for _, p := range l.Keys {
		patterns = append(patterns, []byte(p))
	}
	return func(db int, key []byte) bool {
		matches := func(pattern []byte) bool { return glob.Match(pattern, key, false) }
		return l.Evicts() && l.SelectsDatabase(db) &&
			(len(patterns) == 0 || slices.ContainsFunc(patterns, matches))
	}
}
