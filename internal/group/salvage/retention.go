package salvage

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"repld/internal/archive"
	"repld/internal/base/sleep"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/wal"
)

// retainedTime is how long rows are retained for a quarantined suffix.
const retainedTime = 7 * 24 * time.Hour

// rowRetention caches the result of [Service.RetainedRows].
type rowRetention struct {
	sync.Mutex
	suffixes map[string]bool // the names from which ids was computed
	ids      *kv.IDSet       // replaced, never modified

	wanted   chan struct{} // closed by the first call of [Service.KnowsRetainedRows]
	scan     archiveScan
	archived []archivedRows
}

// archiveScan is the progress of the search for the rows that the ranges in the archive need.
type archiveScan struct {
	wantedAt time.Time // when the sweep first asked
	failed   bool      // an attempt has
	found    bool      // a recent range was listed
	done     bool      // it has read all that can be read
}

// allowsSweep is the rule for the sweep of garbage, which may have the only copy of such rows. Only
// the archive tells whether a restore is recent, so a group that has had one waits for the scan.
// Any other does not wait for an archive that fails.
func (s archiveScan) allowsSweep(now time.Time, restored bool) bool {
	waited := now.Sub(s.wantedAt)
	switch {
	case s.done || waited >= retainedTime:
		return true
	case s.found || restored:
		return false
	}
	return s.failed || waited >= archivePatience
}

// mayBeRestored also holds for a shard and on a node that has joined later, by the gap in epochs.
func (sv *Service) mayBeRestored() bool {
	return sv.o.Restored || sv.o.Applied().Epoch >= rules.EpochGap
}

// archivedRows are the collections that are retained for a range in the archive.
type archivedRows struct {
	name string
	time time.Time
	ids  *kv.IDSet
}

// archiveRetry is the pause after a failed look at the archive.
const archiveRetry = 30 * time.Second

// Run completes the ranges that restores have left in the archive, and finds what must be retained
// for them.
func (sv *Service) Run(ctx context.Context) error {
	if sv.o.Archive != nil {
		if saved, _ := wal.ListDiverged(sv.o.FS, sv.o.DivergedDir); saved != nil || sv.o.Restored {
			sv.retry(ctx, func(ctx context.Context) error {
				_, err := sv.undone(ctx)
				return err
			})
		}
		select {
		case <-sv.retention.wanted: // only the active reads the ranges
			sv.retry(ctx, sv.findArchivedRows)
		case <-ctx.Done():
		}
	}
	<-ctx.Done()
	return nil
}

// retry calls look until it succeeds.
func (sv *Service) retry(ctx context.Context, look func(context.Context) error) {
	for err := look(ctx); err != nil && ctx.Err() == nil; err = look(ctx) {
		sv.recordFailedLook(err)
		if sleep.For(ctx, archiveRetry) != nil {
			return
		}
	}
}

func (sv *Service) recordFailedLook(err error) {
	r := &sv.retention
	r.Lock()
	defer r.Unlock()
	r.scan.failed = true
	r.scan.done = errors.Is(err, archive.ErrDamaged)
	if r.scan.allowsSweep(time.Now(), sv.mayBeRestored()) {
		sv.o.Logger.Debug("failed to look for undone writes in the archive", "error", err)
		return
	}
	sv.o.Logger.Warn("deleted large values stay on disk until the archive can be read, "+
		"because a salvage may need them", "error", err)
}

func (sv *Service) findArchivedRows(ctx context.Context) error {
	all, err := sv.undone(ctx)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(u archive.Undone) bool { return time.Since(u.Time) >= retainedTime })
	r := &sv.retention
	r.Lock()
	r.scan.found = len(all) > 0
	r.Unlock()
	var found []archivedRows
	for _, u := range all {
		rows := archivedRows{name: u.Name(), time: u.Time, ids: new(kv.IDSet)}
		err := addVolatileRows(ctx, archivedSuffix(u), rows.ids)
		if errors.Is(err, archive.ErrDamaged) || errors.Is(err, archive.ErrGap) {
			sv.warnOfUnreadRange(rows.name, err) // waiting does not help
		} else if err != nil {
			return err
		}
		found = append(found, rows)
	}
	r.Lock()
	defer r.Unlock()
	r.archived = found
	r.scan.done = true
	return nil
}

// KnowsRetainedRows reports whether [Service.RetainedRows] covers the ranges in the archive, or has
// given up waiting for them.
func (sv *Service) KnowsRetainedRows() bool {
	r := &sv.retention
	r.Lock()
	defer r.Unlock()
	if r.scan.wantedAt.IsZero() {
		r.scan.wantedAt = time.Now()
		close(r.wanted)
	}
	return sv.o.Archive == nil || r.scan.allowsSweep(time.Now(), sv.mayBeRestored())
}

// RetainedRows returns the collections whose rows a salvage of a local or archived suffix may need
// even if their key expires or is evicted first. The suffix holds only the changes of a large
// value, such as a later TTL, so the rows in the state are the only copy.
func (sv *Service) RetainedRows(ctx context.Context) *kv.IDSet {
	r := &sv.retention
	r.Lock()
	defer r.Unlock()
	// What cannot be listed cannot be salvaged.
	saved, _ := wal.ListDiverged(sv.o.FS, sv.o.DivergedDir)
	recent := map[string]bool{}
	for _, d := range saved {
		if time.Since(d.Time) < retainedTime {
			recent[sv.o.FS.PathBase(d.Path)] = true
		}
	}
	for _, rows := range r.archived {
		if time.Since(rows.time) < retainedTime {
			recent["archived "+rows.name] = true
		}
	}
	if maps.Equal(recent, r.suffixes) {
		return r.ids
	}
	r.suffixes, r.ids = recent, new(kv.IDSet)
	for _, rows := range r.archived {
		if recent["archived "+rows.name] {
			r.ids.AddAll(rows.ids)
		}
	}
	for _, d := range saved {
		if name := sv.o.FS.PathBase(d.Path); recent[name] {
			if err := addVolatileRows(ctx, sv.localSuffix(d), r.ids); err != nil && ctx.Err() == nil {
				sv.warnOfUnreadRange(name, err)
			}
		}
	}
	if ctx.Err() != nil {
		r.suffixes = nil
	}
	return r.ids
}

// needsRetention is the rule for retained rows: the record lacks a part of the key's value, and
// that may have a TTL in the history. A move that removes the TTL does so under the name of its
// source, so dropsTTL says whether the record removes or replaces that of any key.
//
// The rule ignores earlier records, because a promotion may have carried them into the history.
// Retaining too much only delays a sweep.
func needsRetention(k *keychange.Key, dropsTTL bool) bool {
	if k.Entry.Rows == 0 || k.Entry.Type == kv.TypeStream || k.HasFullValue() {
		return false
	}
	return k.Entry.ExpireAt != 0 || k.OldExpireAt != 0 || (k.Assigned && dropsTTL)
}

// addVolatileRows adds to ids the collections that must be retained for a suffix.
func addVolatileRows(ctx context.Context, x suffix, ids *kv.IDSet) error {
	return x.eachRecord(ctx, func(_ wal.Record, changes keychange.Record) {
		dropsTTL := slices.ContainsFunc(changes.Keys, func(k *keychange.Key) bool { return k.OldExpireAt != 0 })
		for _, k := range changes.Keys {
			if needsRetention(k, dropsTTL) {
				ids.Add(k.Entry.Rows)
			}
		}
	})
}

func (sv *Service) warnOfUnreadRange(name string, err error) {
	sv.o.Logger.Warn("large values that quarantined records renew may expire before a salvage",
		"name", name, "error", err)
}
