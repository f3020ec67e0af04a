package intake

import (
	"cmp"
	"context"
	"encoding/json"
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
	link    struct {
		sync.Mutex
		end  context.CancelFunc // of the link to the source, nil if there is none
		held bool               // nobody may begin one
	}
}

// New makes the Intake of a group.
func New(o Options) *Intake {
	return &Intake{o: o, look: make(chan struct{}, 1), asked: make(chan struct{}, 1)}
}

// setting is where the state has the mark.
const setting = "import"

// mark is what the state says about an import that is not over.
type mark struct {
	Cluster string `json:"cluster"` // that it is for: a drill, or a cluster that was restored from a copy, must not touch the source

	File  string `json:"file,omitempty"`  // that is being loaded
	Merge bool   `json:"merge,omitempty"` // into a state that had keys

	Source *psync.Source `json:"source,omitempty"` // that is followed instead
	psync.Place
	DB int `json:"db,omitempty"` // that the source's next command is about

	Back *psync.Source `json:"back,omitempty"` // that was given the writes instead: the keys stay (Merge), and ID names its link
}

func (i *Intake) mark() (m mark, ok bool) {
	text, ok := i.o.Setting(setting)
	if !ok {
		return m, false
	}
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		i.o.Logger.Error("what the state says about an import cannot be read", "text", text, "error", err)
		return m, false
	}
	return m, true
}

func keepMark(t *kv.Txn, m mark) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return t.KeepSetting(setting, string(text))
}

// latest is the mark, whether or not it is committed: what is written next comes behind it.
func (i *Intake) latest(ctx context.Context) (m mark, ok bool, err error) {
	err = i.record(ctx, func(t *kv.Txn) (err error) { m, ok, err = markOf(t); return err })
	return m, ok, err
}

func markOf(t *kv.Txn) (m mark, ok bool, err error) {
	text, ok, err := t.Setting(setting)
	if err == nil && ok {
		err = json.Unmarshal([]byte(text), &m)
	}
	return m, ok, err
}

// Timeless reports whether a Redis has the writes, so that no key is removed by this cluster's clock.
func (i *Intake) Timeless() bool { return i.source.Load() != nil || i.handed.Load() }

// Loading reports whether the state is half a file, which nobody may read.
func (i *Intake) Loading() bool { return i.loading.Load() }

// Opened is told that this node is about to let clients write.
func (i *Intake) Opened() {
	m, ok := i.mark()
	i.shut(ok, m)
	if ok {
		i.wake()
	}
}

// shut keeps clients out while there is a mark: they may read once a source is followed closely.
func (i *Intake) shut(yes bool, m mark) {
	i.handed.Store(yes && m.Back != nil)
	if yes {
		i.source.Store(m.Source)
	} else {
		i.source.Store(nil)
	}
	switch {
	case !yes:
		i.loading.Store(false)
		i.o.Keep(nil)
		return
	case m.Back != nil:
		i.o.Keep(resp.Errorf("READONLY", "This cluster has handed its writes back to %s: write there", m.Back))
	case m.Source == nil:
		i.o.Keep(resp.Errorf("LOADING", "The file %.100q is being imported. Nothing was written", m.File))
	case m.ID == "":
		i.o.Keep(resp.Errorf("LOADING", "What %s holds is being loaded. Nothing was written", m.Source))
	default:
		i.o.Keep(resp.Errorf("READONLY", "This cluster follows %s: write there, until the operator cuts over (replctl import --cut-over)", m.Source))
	}
	i.loading.Store(m.ID == "")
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
		if !i.o.Active() {
			i.o.Alarm("")
			continue
		}
		if !i.busy.TryLock() {
			again.Reset(retry)
			continue
		}
		if i.settle(ctx) {
			again.Reset(retry)
		}
		i.busy.Unlock()
	}
}

// settle works on the mark, and reports whether something is left to be done.
func (i *Intake) settle(ctx context.Context) bool {
	m, ok, err := i.latest(ctx)
	switch {
	case err != nil:
		return true
	case !ok:
		i.shut(false, m)
		return false
	case m.Cluster != i.o.Cluster:
		return i.forget(ctx, m) != nil
	case m.Back != nil:
		i.shut(true, m)
		return false
	case m.Source != nil:
		i.follow(ctx, m)
		return true
	}
	if err = i.undo(ctx, m); err != nil {
		i.o.Logger.Warn("import that was broken off is not removed yet", "error", err)
	}
	return err != nil
}

// forget leaves the state as it is, and nothing of an import that was another cluster's.
func (i *Intake) forget(ctx context.Context, m mark) error {
	err := i.record(ctx, func(t *kv.Txn) error { return errors.Join(t.DropSetting(setting), t.DropSetting(fenced)) })
	if err == nil {
		i.o.Logger.Warn("this state is a copy of a cluster's that was importing: it is kept as it is", "cluster", m.Cluster, "source", m.Source, "file", m.File)
		i.shut(false, m)
	}
	return err
}

// of reports whether two marks are those of one import.
func (m mark) of(o mark) bool {
	return m.File == o.File && m.Merge == o.Merge && (m.Source == nil) == (o.Source == nil) && (m.Back == nil) == (o.Back == nil)
}

// undo removes what there is of an import, and its mark. Only the record itself can know whether the mark is there: without it the keys are the clients', and undo fails with ErrNothing.
func (i *Intake) undo(ctx context.Context, m mark) error {
	err := i.record(ctx, func(t *kv.Txn) error {
		if now, ok, err := markOf(t); err != nil || !ok || !now.of(m) {
			return cmp.Or(err, ErrNothing)
		}
		if !m.Merge {
			if err := t.Clear(); err != nil {
				return err
			}
		}
		return errors.Join(t.DropSetting(setting), t.DropSetting(fenced))
	})
	if err == nil {
		i.o.Logger.Warn("import was broken off", "file", m.File, "removed", !m.Merge)
		i.shut(false, m)
	}
	return err
}

// record writes one record and waits until it is committed.
func (i *Intake) record(ctx context.Context, fn func(*kv.Txn) error) error {
	done := make(chan error, 1)
	i.o.Submit(ctx, recorded(fn), func(_ wal.LSN, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func recorded(fn func(*kv.Txn) error) func(backend.Sequence) error {
	return func(seq backend.Sequence) error { return seq.Record(transfer.Timeless, fn) }
}

// stream has records written one behind the other, without waiting for each.
type stream struct {
	*Intake
	ctx   context.Context
	slots chan struct{}
	err   atomic.Pointer[error]
}

// inFlight is how many records may be on their way.
const inFlight = 16

func (i *Intake) stream(ctx context.Context) *stream {
	return &stream{Intake: i, ctx: ctx, slots: make(chan struct{}, inFlight)}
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
	s.o.Submit(s.ctx, recorded(fn), func(_ wal.LSN, err error) {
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
