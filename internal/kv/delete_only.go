package kv

// DeletesOnly reports whether the record deletes keys, rows or stored results and writes no key, so
// that applying it frees space. Any result that it stores for an idempotent write is small and is
// ignored.
func (t *Txn) DeletesOnly() bool {
	frees := t.cleared || t.sweeps || len(t.dbChanges) > 0
	for _, c := range t.changes {
		if !c.deleted {
			return false
		}
		frees = true
	}
	for _, o := range t.results {
		frees = frees || o.deleted
	}
	return frees
}

// CountAsDeletion makes DeletesOnly true for a record that writes no key. It is for the small
// records that end an operation, which must also be possible on a full disk.
func (t *Txn) CountAsDeletion() { t.sweeps = true }
