package history

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/wal"
)

// Limits on the rows that are retained for one quarantined suffix. Each search for garbage passes
// over the retained collections while it holds the sequencer.
const (
	retainedTime        = 7 * 24 * time.Hour
	retainedCollections = 10_000
)

// rowRetention caches the result of [History.RetainedRows].
type rowRetention struct {
	sync.Mutex
	suffixes map[string]bool // the names from which ids was computed
	ids      map[kv.ID]bool  // replaced, never modified
}

// RetainedRows returns the collections whose rows a salvage of a local suffix may need even if
// their key expires or is evicted first. The suffix holds only the changes of a large value, such
// as a later TTL, so the rows in the state are the only copy.
func (h *History) RetainedRows(ctx context.Context) map[kv.ID]bool {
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
	if maps.Equal(recent, r.suffixes) {
		return r.ids
	}
	r.suffixes, r.ids = recent, map[kv.ID]bool{}
	for name := range recent {
		if err := h.addVolatileRows(ctx, name, r.ids); ctx.Err() != nil {
			r.suffixes = nil
		} else if err != nil {
			h.o.Logger.Warn("large values that quarantined records renew may expire before a salvage", "name", name, "error", err)
		}
	}
	return r.ids
}

// addVolatileRows adds to ids the collections with a TTL that a suffix changes but does not create.
func (h *History) addVolatileRows(ctx context.Context, name string, ids map[kv.ID]bool) error {
	x, err := h.openLocalSuffix(name)
	if err != nil {
		return err
	}
	defer func() { _ = x.close() }()
	limit, exceeded := len(ids)+retainedCollections, false
	err = x.eachRecord(ctx, func(_ wal.Record, changes keychange.Record) {
		for _, k := range changes.Keys {
			e := k.Entry
			if e.Rows == 0 || ids[e.Rows] || e.Type == kv.TypeStream || k.HasFullValue() || e.ExpireAt == 0 && k.OldExpireAt == 0 {
				continue
			}
			if exceeded = len(ids) == limit; !exceeded {
				ids[e.Rows] = true
			}
		}
	})
	if err == nil && exceeded {
		return errors.New("they are too many to retain")
	}
	return err
}
