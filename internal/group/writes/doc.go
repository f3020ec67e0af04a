// Package writes implements the write path on the active, except for the log itself:
//
//	session
//	   │ SubmitForClient
//	   ▼
//	Sequencer ─────────────▶ wal.Writer (one frame, one pwrite, one fsync)
//	   │ evaluates and         │ publishes before the fsync
//	   │ appends under         ├──▶ replicate.Sender ──▶ standbys: append, fsync, ack
//	   │ one lock              ▼                            │
//	   │                     CommitTracker ◀────────────────┘
//	   ▼                       ▼ committed
//	replies, in LSN order ◀─ store.Applier ──▶ state (Pebble)
//
// A submission gets its reply once everything that it read and wrote is committed and applied (R1,
// R7). If the node steps down first, the outcome is reported as unknown (R13). [Phases] measures
// the duration of each stage.
package writes
