package salvage

import (
	"slices"

	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
)

// Records below state version 4 have no notes, so they do not show that a write was computed, or
// that deletions were a flush. This file has the rule for them: where a suffix may have such
// records, doubt turns a change into a conflict. It never makes salvage apply one, or leave one
// out without naming its key.

// mayLackNotes reports whether a suffix may begin below state version 4, given the origins of its
// first write and of a record of the history after the fork. A raise that does not say from which
// version counts if it can start below 4, unless the suffix begins with its own.
func mayLackNotes(first, later layout.Origin) bool {
	raises := later.Version != 0 && later.Version <= layout.PositionVersion6
	return raises && later.FormerVersion < layout.PositionVersion4 && first.Version < layout.PositionVersion4
}

// possibleFlushes returns a flush for each database that a record without notes empties, because
// older releases log the FLUSHDB of a small database like a DEL. The record keeps its deletions,
// which then depend on a flush. It may have been a DEL, so that holds even if --except names
// flushes.
func possibleFlushes(changes keychange.Record, excluded func(*keychange.Key) bool) (flushes []layout.Effect) {
	if changes.Origin.Expiry || changes.Origin.Eviction {
		return nil
	}
	for _, db := range changes.Origin.Emptied {
		deletes := func(k *keychange.Key) bool {
			return k.Database == db && k.Deleted && !k.Expired && !k.Source && !excluded(k)
		}
		if slices.ContainsFunc(changes.Keys, deletes) {
			flushes = append(flushes, keychange.FlushOf(db))
		}
	}
	return flushes
}
