package history

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/wal"
)

// retainedTime is how long rows are retained for a quarantined suffix.
const retainedTime = 7 * 24 * time.Hour

// rowRetention caches the result of [History.RetainedRows].
type rowRetention struct {
	sync.Mutex
	suffixes map[string]bool // the names from which ids was computed
	ids      *kv.IDSet       // replaced, never modified

	wanted     chan struct{} // closed by the first call of [History.KnowsRetainedRows]
	waitsUntil time.Time     // ends the wait for a listing of the archive
	scanning   bool          // the ranges in the archive are being read
	archived   []archivedRows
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
func (h *History) Run(ctx context.Context) error {
	if h.o.Archive != nil {
		if saved, _ := h.quarantinedSuffixes(); saved != nil || h.o.Restored {
			h.retry(ctx, func(ctx context.Context) error {
				_, err := h.undone(ctx)
				return err
			})
		}
		select {
		case <-h.retention.wanted: // only the active reads the ranges
			h.retry(ctx, h.findArchivedRows)
		case <-ctx.Done():
		}
	}
	<-ctx.Done()
	return nil
}

// retry calls look until it succeeds. The sweep of garbage does not wait for an archive that fails.
func (h *History) retry(ctx context.Context, look func(context.Context) error) {
	for err := look(ctx); err != nil; err = look(ctx) {
		h.retention.endWait()
		h.o.Logger.Debug("failed to look for undone writes in the archive", "error", err)
		if sleep.For(ctx, archiveRetry) != nil {
			return
		}
	}
}

func (r *rowRetention) endWait() {
	r.Lock()
	defer r.Unlock()
	r.scanning = false
	r.waitsUntil = time.Now()
}

func (h *History) findArchivedRows(ctx context.Context) error {
	all, err := h.undone(ctx)
	if err != nil {
		return err
	}
	r := &h.retention
	defer r.endWait()
	r.Lock()
	r.scanning = true
	r.Unlock()
	var found []archivedRows
	for _, u := range all {
		if time.Since(u.Time) < retainedTime {
			rows := archivedRows{name: u.Name(), time: u.Time, ids: new(kv.IDSet)}
			h.addVolatileRows(ctx, archivedSuffix(u), rows.ids)
			found = append(found, rows)
		}
	}
	r.Lock()
	defer r.Unlock()
	r.archived = found
	return nil
}

// KnowsRetainedRows reports whether [History.RetainedRows] covers the ranges in the archive, or has
// given up waiting for them.
func (h *History) KnowsRetainedRows() bool {
	r := &h.retention
	r.Lock()
	defer r.Unlock()
	select {
	case <-r.wanted:
	default:
		close(r.wanted)
		r.waitsUntil = cmp.Or(r.waitsUntil, time.Now().Add(archivePatience))
	}
	return h.o.Archive == nil || (!r.scanning && !time.Now().Before(r.waitsUntil))
}

// RetainedRows returns the collections whose rows a salvage of a local or archived suffix may need
// even if their key expires or is evicted first. The suffix holds only the changes of a large
// value, such as a later TTL, so the rows in the state are the only copy.
func (h *History) RetainedRows(ctx context.Context) *kv.IDSet {
	r := &h.retention
	r.Lock()
	defer r.Unlock()
	// What cannot be listed cannot be salvaged.
	saved, _ := wal.ListDiverged(h.o.FS, h.o.DivergedDir)
	recent := map[string]bool{}
	for _, d := range saved {
		if time.Since(d.Time) < retainedTime {
			recent[h.o.FS.PathBase(d.Path)] = true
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
		if recent[h.o.FS.PathBase(d.Path)] {
			h.addVolatileRows(ctx, h.localSuffix(d), r.ids)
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
func (h *History) addVolatileRows(ctx context.Context, x suffix, ids *kv.IDSet) {
	err := x.eachRecord(ctx, func(_ wal.Record, changes keychange.Record) {
		dropsTTL := slices.ContainsFunc(changes.Keys, func(k *keychange.Key) bool { return k.OldExpireAt != 0 })
		for _, k := range changes.Keys {
			if needsRetention(k, dropsTTL) {
				ids.Add(k.Entry.Rows)
			}
		}
	})
	if err != nil && ctx.Err() == nil {
		h.o.Logger.Warn("large values that quarantined records renew may expire before a salvage",
			"name", wal.DivergedName(x.from, x.to), "error", err)
	}
}
