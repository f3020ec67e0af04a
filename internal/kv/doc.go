// Package kv stores the state of a group in Pebble. The state is the result of applying the records
// of the group's log.
//
// # Guarantees
//
//   - The effects of a frame and the applied position become visible, and later durable,
//     atomically. Pebble's own WAL is disabled: after a crash, the state is exactly as it was at
//     some earlier applied position, and replaying the log restores the rest. To recover, call Open
//     and then Apply the frames after Applied.
//   - Visible effects may be buffered before they reach Pebble (see writeBuffer). Pebble's files
//     still always hold a complete prefix of the log.
//   - Effects become visible in LSN order (R7). A frame is rejected unless both its LSN and its
//     chain hash continue the applied position, so a state never mixes two histories.
//   - A standby applies the bytes that the active logged, unchanged. Two stores at the same
//     position hold the same rows and have the same Digest, regardless of batching and file layout.
//   - Reading a corrupt file returns ErrCorrupt, never a wrong value.
//   - No call hangs without a report (R12). On a full or failed disk, Pebble may block forever,
//     repeat a background error thousands of times a second, or expect its logger to exit the
//     process. Each of these results in one call to Options.OnFatal within Options.StallLimit.
//
// # Assumptions
//
// The log holds every record after DurablyApplied. Apply receives only committed frames and is
// called from a single goroutine. After OnFatal the node stops serving the group (R10), and a call
// that was in progress may never return.
//
// Package layout documents the encoding of rows and effects, and package verify checks that the
// rows of a state agree with each other.
//
// # Evaluating writes
//
// A record is in flight while it is in the log but not yet applied. An Evaluator keeps the effects
// of such records in an overlay, so that the next write sees them. A write takes these steps:
//
//	Evaluator.Begin             the Txn reads its own effects, the overlay, then the state
//	Txn.EffectParts             the caller appends this payload to the log and gets an LSN
//	Txn.Commit(lsn)             the effects enter the overlay
//	Store.Apply                 once the frame is committed, the effects enter the state
//	Evaluator.MarkApplied(lsn)  the effects leave the overlay
//
// Because Apply precedes MarkApplied, the latest value of a key is always in the overlay, in the
// applied state, or in both.
//
// # Reading a key
//
// A read ends at the first layer that knows the key:
//
//	Txn ──────▶ 1. the record's changes
//	            2. overlay       effects of the records in flight
//	            3. meta cache    whether a key exists, and its TTL; no values
//	ReadView ─▶ 4. read cache    rows that were read recently         ┐
//	            5. write buffer  applied effects not yet in Pebble    │ stateReader.readLatest
//	            6. table reader  rows that are in no memtable         │
//	            7. Pebble        memtables, block cache, tables       ┘
//
// Layers 1 to 3 belong to the evaluator and include what is not committed. The rows of collections
// skip layer 3, and scans also layer 6. A pinned view reads Pebble's snapshot instead for scans,
// and for the rows that may have changed since.
//
// # Deleted rows
//
// A scan steps over the tombstones of deleted rows until a compaction removes them. Package
// emptyranges lets it seek past long runs of them, in every row class. Package compactions counts
// what the others cost in time and space, and [Store.Reclaim] compacts a range once that pays
// (R27).
//
// # Nonblocking reads
//
// An event loop and the holder of the sequencer lock must not wait for the disk (R22). After
// BeginNonblocking, a read whose data is not in memory fails with a [Miss]. So can the reads
// and writes of a command whose [Effort] shows that it is long. A long write can then read
// committed state without the lock, through a [ReadSet].
package kv
