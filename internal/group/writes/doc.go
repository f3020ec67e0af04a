// Package writes is the way of a write on the active, but for the log itself:
//
//	session ── Submit ──▶ Sequencer (one turn: evaluate, append) ──▶ wal.Writer (one frame, one pwrite, one fsync)
//	                          │                                        │ published before the fsync
//	                          │                                        ├──▶ replicate.Sender ──▶ standbys: append, fsync, ack
//	                          │                                        ▼                              │
//	                          │                                      Commit (the rule) ◀──────────────┘
//	                          │                                        │ committed
//	                          ▼                                        ▼
//	                  answers, in LSN order  ◀──────────── store.Applier ──▶ state (Pebble)
//
// A submission is answered once everything that it saw and wrote is committed and applied (R1, R7); when the role ends before, as unknown (R13). Phases tell how long each part took.
package writes
