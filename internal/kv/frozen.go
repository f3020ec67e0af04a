package kv

// AllowWhileFrozen admits the record although a reshard has frozen the sequencer. Only the reshard
// itself may change keys then.
func (t *Txn) AllowWhileFrozen() { t.whileFrozen = true }

// AllowedWhileFrozen reports whether [Txn.AllowWhileFrozen] was called.
func (t *Txn) AllowedWhileFrozen() bool { return t.whileFrozen }

// GuardData sets the function behind [Txn.CheckDataWrite], until the record ends.
func (t *Txn) GuardData(check func(Settings) error) { t.checkData = check }

// MarkSalvage admits the record although clients are refused until a salvage has ended.
func (t *Txn) MarkSalvage() { t.checkData = nil }

// CheckDataWrite returns why the record may not change data, or nil.
func (t *Txn) CheckDataWrite() error {
	if t.checkData == nil {
		return nil
	}
	return t.checkData(t)
}

// ChangesData reports whether the record changes a key, a database or a function library, as
// opposed to users, settings, scripts and saved replies.
func (t *Txn) ChangesData() bool {
	return len(t.changes)+len(t.owners)+len(t.dbChanges) > 0 || t.cleared || t.libraries
}

// Invisible reports whether clients cannot notice the removal of such items, so that it may
// continue while the sequencer is frozen.
func (w Work) Invisible() bool { return w == WorkGarbage || w == WorkResults || w == WorkAbandoned }
