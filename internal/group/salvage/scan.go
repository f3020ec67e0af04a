package salvage

import (
	"bytes"
	"context"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/wal"
)

// historyCursor reads the writes of the new history, from where the histories diverged.
type historyCursor struct {
	service *Service
	at      wal.Position // it has read up to here
	// carried is the number of upcoming records that a point-in-time promotion rewrote. They belong
	// to the old history.
	carried    int
	suffixEnd  wal.Position
	exceptions string // see [resolvedSetting]
}

func (s *job) newHistoryCursor() historyCursor {
	return historyCursor{
		service: s.Service, at: s.suffix.fork, carried: s.shared, suffixEnd: s.suffix.to,
		exceptions: s.exceptionsText(),
	}
}

// readTo calls fn for each further write up to lsn.
func (c *historyCursor) readTo(ctx context.Context, lsn wal.LSN, fn func(partRecord) error) error {
	return c.service.o.History.Frames(ctx, lsn)(c.at, func(f *wal.Frame) error {
		c.at = f.End()
		return f.Each(func(r wal.Record) error {
			switch {
			case !r.Kind.Effects():
				return nil
			case c.carried > 0:
				c.carried--
				return nil
			}
			changes, err := keychange.DecodeWithOrigin(r, f.Time)
			if err != nil || changes.Conversion {
				return err
			}
			decoded := partRecord{Record: changes, Removal: isRemoval(changes)}
			decoded.Writer = writerOf(r, c.suffixEnd)
			if decoded.Writer == salvageOfThis {
				exceptions, _ := storedSetting(r, resolvedSetting)
				decoded.Resolves = exceptions == c.exceptions
			}
			return fn(decoded)
		})
	})
}

// isRemoval reports whether expiry or eviction wrote a record.
func isRemoval(changes keychange.Record) bool {
	return changes.Origin.Expiry || changes.Origin.Eviction ||
		len(changes.Keys) > 0 && !slices.ContainsFunc(changes.Keys, func(k *keychange.Key) bool { return !k.Expired })
}

// conflictScanner reads the new history and marks the keys that were modified since the histories
// diverged. Expiry and eviction are not modifications.
type conflictScanner struct {
	cursor    historyCursor
	keys      netEffects
	byID      map[kv.ID][]*netEffect // the keys that need rows from before the suffix
	libraries map[string]*libraryChange
}

// newConflictScanner returns a scanner for keys.
func (s *job) newConflictScanner(keys netEffects) *conflictScanner {
	byID := map[kv.ID][]*netEffect{}
	for _, k := range keys {
		if !k.complete {
			byID[k.entry.Rows] = append(byID[k.entry.Rows], k)
		}
	}
	return &conflictScanner{cursor: s.newHistoryCursor(), keys: keys, byID: byID}
}

// scanTo reads the history up to lsn.
func (h *conflictScanner) scanTo(ctx context.Context, lsn wal.LSN) error {
	return h.cursor.readTo(ctx, lsn, func(r partRecord) error {
		h.scanRecord(r)
		return nil
	})
}

func (h *conflictScanner) scanRecord(r partRecord) {
	changes, removal := r.Record, r.Removal
	h.scanRows(changes, removal)
	for _, e := range changes.Databases {
		for _, k := range h.keys {
			if k.AffectedBy(e) {
				k.touched, k.reapplied, k.resolved = true, false, false
			}
		}
	}
	for _, changed := range changes.Keys {
		switch k := h.keys[changed.Name]; {
		case k == nil:
		case removal || changed.Expired:
			k.removed, k.trimmed = k.removed || changed.Deleted, true
			k.evicted = k.evicted || changed.Evicted && !changed.Expired
		default:
			k.touched, k.reapplied, k.trimmed = true, !k.touched && k.isWrittenBy(changed), false
			k.salvaged = k.salvaged || r.Writer == salvageOfThis
			k.maybeSalvaged = k.maybeSalvaged || r.Writer > salvageOfThis || k.reapplied
			k.lastWriter, k.resolved = r.Writer, r.Resolves
		}
	}
	for _, changed := range changes.Libraries {
		if l := h.libraries[changed.Name]; l != nil {
			l.touched = true
		}
	}
}

// scanRows notes what happens to the rows from before the suffix. removal says that expiry or
// eviction wrote the record.
func (h *conflictScanner) scanRows(changes keychange.Record, removal bool) {
	for _, id := range changes.Garbage {
		for _, k := range h.byID[id] {
			k.older.released = removal
		}
	}
	for _, id := range changes.Shortened {
		for _, k := range h.byID[id] {
			k.older.written = true
		}
	}
	for _, e := range changes.Rows {
		for _, k := range h.byID[e.ID] {
			_, rewritten := k.rows[string(e.Name)]
			k.older.written = k.older.written || !removal
			k.older.lost = k.older.lost || removal && e.Name[0] != layout.NameCounts && !(rewritten && k.meta)
		}
	}
}

// isWrittenBy reports whether a change is what a salvage writes for the key. Expiry or eviction may
// have changed the stored value since.
func (k *netEffect) isWrittenBy(change *keychange.Key) bool {
	want, have := k.entry, change.Entry
	if !k.meta || !change.Meta || k.deleted() || want.Type != have.Type || want.ExpireAt != have.ExpireAt {
		return false
	}
	if want.Rows == 0 || have.Rows == 0 {
		return bytes.Equal(want.Value, have.Value)
	}
	missing := 0
	for name, r := range k.rows {
		if layout.IsElement([]byte(name)) && !(r.del && k.complete) {
			missing++
		}
	}
	for _, e := range change.Elements {
		r, ok := k.rows[string(e.Name)]
		if !ok || r.del != (e.Op == layout.OpDelete) || !bytes.Equal(r.value, e.Value) {
			return false
		}
		missing--
	}
	return missing == 0 && (k.complete || want.Rows == have.Rows) && sameMetaRow(want, have)
}
