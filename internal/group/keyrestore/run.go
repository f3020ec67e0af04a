package keyrestore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"repld/internal/group/usage"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
)

// run is one attempt to restore keys.
type run struct {
	*Service
	req      admin.RestoreKeysRequest
	selected selection
	changed  *changedKeys
	past     *kv.Store // the state at the target
	source   kv.KeySource
	pace     pacer
	begun    [kv.Databases]bool // the run has found a matching key there

	result  admin.RestoreKeysResult
	written *usage.Report
	report  func(message string, share float64)
	walked  int64 // keys of the target, matching or not
	toWalk  int64 // 0 if unknown
}

// Restore implements [admin.RestoreKeys].
func (s *Service) Restore(
	ctx context.Context, req admin.RestoreKeysRequest, emit func(admin.Event),
) (none admin.RestoreKeysResult, _ error) {
	if len(req.Keys) == 0 || req.LSN == 0 || req.LSN > req.Start.LSN {
		return none, admin.UsageErrorf("the request needs keys, and a target that is not after its start")
	}
	if err := cmp.Or(checkDatabases(req.Databases), s.checkStart(req.Start)); err != nil {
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
		result: admin.RestoreKeysResult{Node: s.o.Node}, report: progress.Throttled(),
		written: usage.NewReport(admin.UsageRequest{
			Separators: admin.DefaultUsageSeparators, Depth: 1, Top: admin.DefaultUsageTop,
		}),
	}
	err := r.buildAndCopy(ctx, progress)
	commandFollows := err != nil || req.Plan || r.result.Differs+r.result.Replaced > 0
	if s.o.History.Archived == nil && commandFollows {
		s.hold.release(resumeTime)
	} else {
		s.hold.release(0)
	}
	r.sumUp()
	if err != nil && !s.o.Active() {
		err = errNotActive
	}
	return r.result, err
}

func (r *run) buildAndCopy(ctx context.Context, progress recovery.Progress) (err error) {
	if err := cmp.Or(r.o.FS.RemoveAll(r.scratchDir()), r.o.FS.MkdirAll(r.scratchDir(), 0o700)); err != nil {
		return err
	}
	r.hold.keepAfter(r.o.Store.Log.Start().LSN)
	if r.changed, err = r.openChangedKeys(r.selected, r.req.Start); err != nil {
		return err
	}
	defer closeScratch(r.changed.state)
	// A run that cannot be resumed ends before its download.
	if err := r.changed.follow(ctx, r.o.Store.State.Applied().LSN, r.report); err != nil {
		return err
	}
	b := builder{Service: r.Service, req: r.req, progress: progress}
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

func (r *run) copyAll(ctx context.Context) (err error) {
	snapshot, err := r.past.Snapshot()
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, snapshot.Close()) }()
	if r.source, err = snapshot.KeySource(); err != nil {
		return err
	}
	for _, db := range r.selected.databases {
		if err := r.copyDatabase(ctx, db); err != nil {
			return err
		}
	}
	return r.followLog(ctx) // a flush after the last batch has removed its keys too
}

// mayListKeys reports whether applications use a type as a queue or index of other keys.
func mayListKeys(t kv.Type) bool {
	return t == kv.TypeList || t == kv.TypeSet || t == kv.TypeZSet || t == kv.TypeStream
}

// copyDatabase writes queues last, so that a worker finds the data of the job that it takes.
func (r *run) copyDatabase(ctx context.Context, db int) error {
	hasQueues := false
	err := r.copyKeys(ctx, db, func(t kv.Type, matches bool) bool {
		isQueue := matches && mayListKeys(t)
		hasQueues = hasQueues || isQueue
		return !isQueue
	})
	if err != nil || !hasQueues {
		return err
	}
	return r.copyKeys(ctx, db, func(t kv.Type, matches bool) bool { return matches && mayListKeys(t) })
}

// copyKeys makes one pass over a database, and copies the matching keys that belong to it.
func (r *run) copyKeys(ctx context.Context, db int, inPass func(t kv.Type, matches bool) bool) error {
	var keys []*candidate
	size := 0
	endBatch := func() error {
		defer func() { keys, size = nil, 0 }()
		return r.copyBatch(ctx, db, keys)
	}
	add := func(key []byte, e kv.Entry) error {
		r.pace.yield(ctx)
		matches := r.selected.matches(key)
		if ctx.Err() != nil || !inPass(e.Type, matches) {
			return context.Cause(ctx)
		}
		if r.walked++; r.walked%kv.PartRows == 0 {
			r.report(fmt.Sprintf("%d keys read", r.walked), recovery.Share(r.walked, r.toWalk))
		}
		if !matches {
			return nil
		}
		if len(keys) == kv.PartRows || size+len(key)+len(e.Value) > kv.PartBytes {
			if err := endBatch(); err != nil {
				return err
			}
		}
		e.Value = bytes.Clone(e.Value)
		keys = append(keys, &candidate{key: bytes.Clone(key), entry: e})
		size += len(key) + len(e.Value)
		return nil
	}
	for _, prefix := range r.selected.prefixes() {
		if err := r.source.WalkKeys(db, prefix, add); err != nil {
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

// count adds a key with its final verdict to the result.
func (r *run) count(db int, k *candidate) {
	r.result.Add(k.verdict)
	if k.isWritten() {
		r.written.Add(kv.KeySize{
			Database: db, Key: k.key, Type: k.entry.Type, Module: k.entry.Module(), Bytes: k.bytes,
			Expires: k.entry.ExpireAt != 0,
		})
	}
	if k.verdict == admin.KeyReplaced || k.verdict == admin.KeyDiffers || k.verdict == admin.KeyWritten {
		r.result.Listed = appendListed(r.result.Listed, k.key, admin.ListedKey{Database: db, Verdict: k.verdict})
	}
}

// appendListed gives item the name of a key, and adds it to a list unless that is full.
func appendListed(list []admin.ListedKey, key []byte, item admin.ListedKey) []admin.ListedKey {
	if len(list) == admin.MaxListedKeys {
		return list
	}
	item.Name, item.Truncated = usage.QuoteName(key)
	return append(list, item)
}

// sumUp completes the result.
func (r *run) sumUp() {
	sums := r.written.Finish()
	r.result.Bytes = sums.Total.Bytes
	r.result.Prefixes = sums.Prefixes
	r.result.OtherPrefixes = sums.OtherPrefixes
	if r.req.Plan {
		size, _ := r.o.Seq.SizeStatus() // it has no limit during a switchover
		size.Bytes += sums.Total.Bytes
		r.result.NearsSizeLimit = sums.Total.Keys > 0 && size.NearlyFull()
	}
}
