// Package tables answers point reads from a state's table files, with Pebble's public decoders.
// For scans, which Pebble runs, it provides [CollectionFilter].
//
// Pebble's Get builds an iterator for each level before it asks that level's filter, ignores the
// filters of the last level, and allocates and caches each block that it reads. A [Reader] keeps
// the filters and indexes in memory, and decodes one data block into a reused buffer. It stores
// nothing of its own, so a start has nothing to rebuild, and nothing can be stale after a crash.
//
// # Invariant
//
// A Reader has a list of tables that Pebble once had, and Bloom filters of recent writes. Every
// write that Pebble shows is in one of the two:
//
//	log    ─────────────── flushed ──────────────────▶
//	       │ in the listed tables │ in recent writes │
//
// [Reader.BeginCommit] adds a write before Pebble has it. [Reader.Refresh] removes it only together
// with publishing tables that contain it. A list that compactions have outdated has the same rows.
//
// # Falling back
//
// Whenever a Reader is not certain, the outcome is [Unknown], and the caller asks Pebble: for a row
// that may have been written recently, a table that is not loaded or not open, a feature of Pebble
// that the state does not use, and any error, which Pebble then meets and reports itself.
package tables
