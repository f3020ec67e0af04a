package keyrestore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/group/usage"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/internal/recovery/predicate"
)

// run is one attempt to restore keys.
type run struct {
	*Service
	req      admin.RestoreKeysRequest
	selected selection
	source   layout.RestoreSource
	marks    *marks
	changed  *changedKeys
	fates    *tracer
	past     *kv.Store // the state at the target
	began    time.Time // of the first record after it
	late     *lateValues
	hold     *logHold
	pace     pacer
	begun    [kv.Databases]bool // the run has found a matching key there

	result   admin.RestoreKeysResult
	written  *usage.Report
	emit     func(admin.Event)
	report   func(message string, share float64)
	walked   int64 // keys of the target, matching or not
	appended int64 // bytes of this attempt's records
	toWalk   int64 // 0 if unknown
}

// Restore implements [admin.RestoreKeys].
func (s *Service) Restore(
	ctx context.Context, req admin.RestoreKeysRequest, emit func(admin.Event),
) (none admin.RestoreKeysResult, _ error) {
	if len(req.Keys) == 0 || req.LSN == 0 || req.LSN > req.Start.LSN {
		return none, admin.UsageErrorf("the request needs keys, and a target that is not after its start")
	}
	mistake, err := parseMistake(req)
	if err := cmp.Or(err, checkDatabases(req.Databases), checkDatabases(req.Scope), s.checkStart(req.Start)); err != nil {
		return none, err
	}
	ctx, cancel := s.whileActive(ctx)
	defer cancel()
	progress := progressOf(emit)
	if !s.turn.TryLock() {
		progress("waiting for another restore of keys to end", 0)
		if s.turn.LockContext(ctx) != nil {
			return none, context.Cause(ctx)
		}
	}
	defer s.turn.Unlock()
	defer s.removeScratch()
	r := &run{
		Service: s, req: req, selected: newSelection(req.Keys, req.Databases, s.o.Slots), pace: pacer{busy: s.o.Busy},
		source: layout.RestoreSource{Target: req.LSN, Through: req.Through}, hold: s.holds.begin(req),
		result: admin.RestoreKeysResult{Node: s.o.Node}, emit: emit, report: progress.Throttled(),
		written: usage.NewReport(admin.UsageRequest{
			Separators: admin.DefaultUsageSeparators, Depth: 1, Top: admin.DefaultUsageTop,
		}),
	}
	err = r.buildAndCopy(ctx, mistake, progress)
	if s.o.History.Archived == nil && !req.OnlyCheck && (err != nil || r.needsAnotherCommand()) {
		r.hold.release(resumeTime)
	} else {
		r.hold.release(0)
	}
	r.sumUp()
	if err != nil && !s.o.Active() {
		err = errNotActive
	}
	return r.result, err
}

func parseMistake(req admin.RestoreKeysRequest) (mistake predicate.EffectFilter, err error) {
	if req.Before != "" {
		mistake, err = predicate.Parse(req.Before)
	}
	isSeries := mistake.NamesRemovals() && req.LSN < req.Through && req.Through <= req.Start.LSN
	if err == nil && !isSeries && req.Through != 0 {
		err = admin.UsageErrorf("only a deletion has an end, which lies between the target and the start")
	}
	return mistake.InDatabases(req.Scope), err
}

func (r *run) buildAndCopy(ctx context.Context, mistake predicate.EffectFilter, progress recovery.Progress) (err error) {
	if err := cmp.Or(r.o.FS.RemoveAll(r.scratchDir()), r.o.FS.MkdirAll(r.scratchDir(), 0o700)); err != nil {
		return err
	}
	r.hold.keepAfter(r.o.Store.Log.Start().LSN)
	if r.marks, err = r.openMarks(); err != nil {
		return err
	}
	defer closeScratch(r.marks.state)
	scope := r.selected
	if mistake.NamesRemovals() {
		scope = newSelection(r.req.Keys, r.req.Scope, r.o.Slots)
	} else {
		mistake = mistake.InDatabases(r.req.Databases)
	}
	r.fates = &tracer{
		selected: scope, mistake: mistake, source: r.source, table: r.marks, keep: r.keepLate,
		restored: r.selected.databases, inTarget: r.inTarget,
	}
	r.changed = &changedKeys{history: r.o.History, fates: r.fates, marks: r.marks, at: r.req.Start}
	// A run that cannot be resumed ends before its download.
	if err := r.changed.follow(ctx, r.o.Store.State.Applied().LSN, r.report); err != nil {
		return err
	}
	if err := r.traceEarlier(ctx); err != nil {
		return err
	}
	if r.req.OnlyCheck {
		return r.nameOthers(ctx)
	}
	b := builder{Service: r.Service, req: r.req, hold: r.hold, progress: progress}
	err = b.build(ctx)
	defer closeScratch(b.state)
	if err != nil {
		return err
	}
	r.past = b.state.Store
	r.result.Base = b.base
	if err := r.inspectTarget(); err != nil {
		return err
	}
	r.late = &lateValues{Service: r.Service, target: r.past}
	defer r.late.close()
	if err := r.trace(ctx, b.state.Point.At); err != nil {
		return err
	}
	return r.copyAll(ctx)
}

func closeScratch(s *recovery.State) {
	if s != nil {
		_ = s.Close() // its files are deleted next
	}
}

// inspectTarget counts the keys of the target, and refuses one that may have parts of values.
func (r *run) inspectTarget() (err error) {
	v := r.past.View(r.o.Now())
	defer func() { err = errors.Join(err, v.Close()) }()
	for _, db := range r.selected.databases {
		v.SelectDB(db)
		keys, err := v.Len()
		if err != nil {
			return err
		}
		r.result.TargetKeys += keys
	}
	if len(r.selected.prefixes()[0]) == 0 {
		r.toWalk = r.result.TargetKeys
	}
	partial, err := r.o.HasPartialImport(v)
	if partial {
		return admin.RefusedErrorf("the target is inside an import or a reshard, so its keys may be " +
			"incomplete; choose an earlier or later one")
	}
	return err
}

func (r *run) copyAll(ctx context.Context) error {
	for _, db := range r.selected.databases {
		if err := r.copyDatabase(ctx, db); err != nil {
			return err
		}
	}
	// A flush after the last batch has removed its keys too.
	if err := r.followLog(ctx); err != nil {
		return err
	}
	return r.nameOthers(ctx)
}

// mayListKeys reports whether applications use a type as a queue or index of other keys.
func mayListKeys(t kv.Type) bool {
	return t == kv.TypeList || t == kv.TypeSet || t == kv.TypeZSet || t == kv.TypeStream
}

// copyDatabase writes queues last, so that a worker finds the data of the job that it takes.
func (r *run) copyDatabase(ctx context.Context, db int) error {
	hasQueues := false
	err := r.copyPass(ctx, db, func(t kv.Type, matches bool) bool {
		isQueue := matches && mayListKeys(t)
		hasQueues = hasQueues || isQueue
		return !isQueue
	})
	if err != nil || !hasQueues {
		return err
	}
	return r.copyPass(ctx, db, func(t kv.Type, matches bool) bool { return matches && mayListKeys(t) })
}

// passFilter reports whether a key belongs to a pass.
type passFilter func(t kv.Type, matches bool) bool

// origin is a state from which keys return.
type origin struct {
	state *kv.Store
	keys  kv.KeySource
	late  bool // it is that of [lateValues]
}

// copyPass makes one pass over a database of the target, and one over its late values.
func (r *run) copyPass(ctx context.Context, db int, inPass passFilter) error {
	copyFrom := func(state *kv.Store, late bool) error {
		return withKeys(state, func(keys kv.KeySource) error {
			return r.copyKeys(ctx, origin{state, keys, late}, db, inPass)
		})
	}
	if err := copyFrom(r.past, false); err != nil || r.late.state == nil {
		return err
	}
	return copyFrom(r.late.state.Store, true)
}

func (r *run) copyKeys(ctx context.Context, from origin, db int, inPass passFilter) error {
	var keys []*candidate
	size := 0
	endBatch := func() error {
		defer func() { keys, size = nil, 0 }()
		return r.copyBatch(ctx, from, db, keys)
	}
	add := func(key []byte, e kv.Entry) error {
		r.pace.yield(ctx)
		matches := r.selected.matches(key)
		if ctx.Err() != nil || !inPass(e.Type, matches) {
			return context.Cause(ctx)
		}
		if r.walked++; r.walked%kv.PartRows == 0 {
			r.report(fmt.Sprintf("%d keys read", r.walked), recovery.Share(min(r.walked, r.toWalk), r.toWalk))
		}
		if !matches {
			return nil
		}
		f, err := r.fates.fateOf(keychange.Name{Database: db, Key: string(key)})
		if err != nil || f.Late != from.late {
			return err
		}
		if len(keys) == kv.PartRows || size+len(key)+len(e.Value) > kv.PartBytes {
			if err := endBatch(); err != nil {
				return err
			}
		}
		e.Value = bytes.Clone(e.Value)
		keys = append(keys, &candidate{key: bytes.Clone(key), entry: e, fate: f})
		size += len(key) + len(e.Value)
		return nil
	}
	for _, prefix := range r.selected.prefixes() {
		if err := from.keys.WalkKeys(db, prefix, add); err != nil {
			return err
		}
	}
	return endBatch()
}

// followLog brings r.changed up to the applied state.
func (r *run) followLog(ctx context.Context) error {
	err := r.changed.follow(ctx, r.o.Store.State.Applied().LSN, r.report)
	if r.o.History.Archived != nil {
		r.hold.keepAfter(r.changed.at.LSN)
	}
	for db, flushed := range r.changed.flushed {
		if flushed && r.begun[db] {
			return errFlushed(db)
		}
	}
	return err
}
