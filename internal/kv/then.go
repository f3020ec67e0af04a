package kv

import (
	"repld/internal/kv/layout"
	"repld/wal"
)

// Then has fn called when the record is in the log, with its LSN; with 0 if it has turned out to change nothing. If the record is given up fn is not called.
func (t *Txn) Then(fn func(wal.LSN)) { t.then = append(t.then, fn) }

// tell calls what Then was given.
func (t *Txn) tell(lsn wal.LSN) {
	for _, fn := range t.then {
		fn(lsn)
	}
}

// DropDue removes key if its time is over, and reports whether it did.
func (t *Txn) DropDue(key []byte) (bool, error) { return t.DeleteExpired(t.of(key)) }

// Database is the one that Use chose.
func (t *Txn) Database() int { return t.db }

// KeyOf is what a meta row, as Expired returns it, is about: NoDatabase if no key is.
func (t *Txn) KeyOf(row []byte) (database int, key []byte) {
	s, key := layout.SplitKeyRow(row)
	return t.places.Database(s), key
}
