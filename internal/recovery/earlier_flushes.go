package recovery

import (
	"cmp"
	"slices"
	"time"

	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// earlierFlushes follows the flushes that match a DEL before any deletion by name does. One that
// may have removed a matching key for good remains a match, because it may be the mistake: the
// deletion may be only that of a key that began again.
type earlierFlushes struct {
	filter      predicate.EffectFilter
	mayHaveKeys bool // a matching key was written, or the search has not seen all records
	// harmful has the first and last such flush of each database, until a restore undoes them.
	harmful [layout.Databases]struct{ first, last wal.LSN }
	since   time.Time // of the first entry that harmful has had
}

// addOther takes a record that does not match.
func (e *earlierFlushes) addOther(r wal.Record) error {
	if !e.mayHaveKeys {
		changes, err := keychange.Decode(r)
		e.mayHaveKeys = slices.ContainsFunc(changes.Keys, e.isNamed)
		return err
	}
	if e.since.IsZero() {
		return nil
	}
	origin, err := layout.ReadOrigin(r)
	if err != nil || (origin.Restored.Through == 0 && !e.filter.NamesOneKey()) {
		return err
	}
	changes, err := keychange.Decode(r)
	for _, k := range changes.Keys {
		h := &e.harmful[k.Database]
		isUndone := origin.Restored.Undoes(h.first) && origin.Restored.Undoes(h.last)
		// The deletion of one key that was loaded again is the mistake.
		isReloaded := e.filter.NamesOneKey() && !k.Deleted
		if e.isNamed(k) && (isUndone || isReloaded) {
			h.first, h.last = 0, 0
		}
	}
	return err
}

func (e *earlierFlushes) isNamed(k *keychange.Key) bool {
	return e.filter.MatchesKey(&keychange.Key{Name: k.Name, Deleted: true})
}

// addFlushes takes a record with flushes, and the keys that it writes afterwards.
func (e *earlierFlushes) addFlushes(lsn wal.LSN, at time.Time, flushes []layout.Effect, keys []*keychange.Key) {
	for db := range e.harmful {
		if h := &e.harmful[db]; e.mayHaveKeys && slices.ContainsFunc(flushes, keychange.Name{Database: db}.AffectedBy) {
			h.first, h.last = cmp.Or(h.first, lsn), lsn
			e.since = cmp.Or(e.since, at)
		}
	}
	e.mayHaveKeys = e.mayHaveKeys || slices.ContainsFunc(keys, e.isNamed)
}

// areHarmless reports whether the flushes have cost nothing in the databases of a deletion.
func (e *earlierFlushes) areHarmless(keys []*keychange.Key) bool {
	return !slices.ContainsFunc(keys, func(k *keychange.Key) bool {
		return e.isNamed(k) && e.harmful[k.Database].first != 0
	})
}
