package kv

import (
	"repld/internal/kv/layout"
	"repld/wal"
)

// OnAppend registers fn to be called with the record's LSN once the record is in the log, or with 0
// if the record changes nothing. fn is not called if the record is discarded.
func (t *Txn) OnAppend(fn func(wal.LSN)) { t.appendHooks = append(t.appendHooks, fn) }

// OnEnd registers fn to be called when the record is appended or discarded, after the functions of
// [Txn.OnAppend].
func (t *Txn) OnEnd(fn func()) { t.endHooks = append(t.endHooks, fn) }

// runAppendHooks calls the functions registered with OnAppend.
func (t *Txn) runAppendHooks(lsn wal.LSN) {
	for _, fn := range t.appendHooks {
		fn(lsn)
	}
}

// DeleteIfExpired deletes key if it has expired, and reports whether it did.
func (t *Txn) DeleteIfExpired(key []byte) (bool, error) { return t.DeleteExpired(t.metaRow(key)) }

// Database returns the database selected by [Txn.SelectDB].
func (t *Txn) Database() int { return t.db }

// KeyOf returns the database and key of a meta row from Expired. The database is NoDatabase if the
// row's keyspace is no longer in use.
func (t *Txn) KeyOf(row []byte) (database int, key []byte) {
	s, key := layout.SplitKeyRow(row)
	return t.mapping.Database(s), key
}
