package kv

// Frees reports whether the record removes keys, their rows or results and puts none: it makes room, once the state has taken it. Results by id that go with it are small.
func (t *Txn) Frees() bool {
	frees := t.cleared || t.sweeps || len(t.moves) > 0
	for _, c := range t.changes {
		if !c.deleted {
			return false
		}
		frees = true
	}
	for _, o := range t.once {
		frees = frees || o.deleted
	}
	return frees
}
