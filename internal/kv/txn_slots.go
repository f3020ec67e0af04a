package kv

import (
	"repld/internal/base/slots"
	"repld/internal/kv/layout"
)

// StoresOutside reports whether the record stores a key that a shard with these slots would not
// serve: one of another slot, or of a database other than 0.
func (t *Txn) StoresOutside(owned *slots.Set) bool {
	for _, m := range t.dbChanges {
		if m.kind == TouchedSwapped {
			return true
		}
	}
	for i := range t.changes {
		c := &t.changes[i]
		space, key := layout.SplitKeyRow(c.row)
		outside := t.mapping.Database(space) != 0 || !owned.Contains(slots.Of(key))
		if outside && !c.deleted && !t.conversion {
			return true
		}
	}
	return false
}
