package kv

import (
	"bytes"

	"repld/internal/kv/layout"
)

// MarkExpiry notes that the record removes expired or unreferenced data.
func (t *Txn) MarkExpiry() { t.addOrigin([]byte{layout.NoteExpiry}) }

// MarkEviction notes that the record evicts keys.
func (t *Txn) MarkEviction() { t.addOrigin([]byte{layout.NoteEviction}) }

// MarkComputed notes that a string of the record depends on what its key held before.
func (t *Txn) MarkComputed() { t.addOrigin([]byte{layout.NoteComputed}) }

// MarkSource notes that the value of key, or one of its elements, moves to another key.
func (t *Txn) MarkSource(key []byte) {
	t.addOrigin(append([]byte{layout.NoteSource, byte(t.db)}, key...))
}

// MarkRestored notes that the record brings keys back from s.
func (t *Txn) MarkRestored(s layout.RestoreSource) { t.addOrigin(s.Note()) }

// MarkPublished notes that the record's command has published a message on c.
func (t *Txn) MarkPublished(c layout.Channel) { t.addOrigin(c.Note()) }

// MarkPublishedAnywhere is like [Txn.MarkPublished] for more channels than a record should name.
func (t *Txn) MarkPublishedAnywhere() { t.addOrigin([]byte{layout.NotePublished}) }

// addOrigin adds a note that changes no effect.
func (t *Txn) addOrigin(note []byte) {
	t.formatV2 = true
	if n := len(t.origins); n == 0 || !bytes.Equal(t.origins[n-1], note) {
		t.origins = append(t.origins, note)
	}
}
