package kv

// AllowWhileFrozen admits the record although a reshard has frozen the sequencer. Only the reshard
// itself may change keys then.
func (t *Txn) AllowWhileFrozen() { t.whileFrozen = true }

// AllowedWhileFrozen reports whether [Txn.AllowWhileFrozen] was called.
func (t *Txn) AllowedWhileFrozen() bool { return t.whileFrozen }

// Invisible reports whether clients cannot notice the removal of such items, so that it may
// continue while the sequencer is frozen.
func (w Work) Invisible() bool { return w == WorkGarbage || w == WorkResults || w == WorkAbandoned }
