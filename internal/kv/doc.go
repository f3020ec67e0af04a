// Package kv is the state of a group: what the records of its log have made of it, kept in Pebble.
//
// # Guarantees
//
//   - The effects of a frame and the applied position that names it become visible, and durable, together. Pebble's own
//     log is off: after a crash the state is exactly what it was at some earlier applied position (never in between,
//     never a mixture), and applying the log from there gives the rest. So recovery is Open, then Apply from Applied.
//   - What is visible may be staged before it is in Pebble (see staging); Pebble's files hold whole prefixes of the log all the same.
//   - Effects become visible in LSN order (R7). A frame that does not continue the applied position, by LSN and by
//     chain hash, is refused: a state never mixes two histories.
//   - A standby applies the bytes that the active wrote into the log as they are; two stores at one position hold the
//     same rows and have the same Digest, however their records were grouped and whatever their files look like.
//   - A damaged file gives an error that is ErrCorrupt, never a wrong value.
//   - Nothing here waits for ever in silence (R12): Pebble hides a full disk or a dead one behind a call that never
//     returns, a background error repeated thousands of times a second, or a logger that is expected to exit.
//     All three end in one call of Options.OnFatal within Options.StallLimit.
//
// # Assumptions
//
// The log holds everything above DurablyApplied; frames given to Apply are committed; one goroutine applies. After OnFatal the node
// gives the group up (R10): the call that was in progress may never return.
//
// Rows and effects are drawn in package layout.
//
// # Evaluating writes
//
// A Sequencer holds the effects of records that are in the log but not yet applied (the overlay), so that the next write sees them:
//
//	Begin ─> Txn: reads own effects, then overlay, then Pebble ─> Effects ─> log.Append = lsn ─> Commit(lsn): into the overlay
//	                                                                          frame committed ─> Apply ─> Applied(lsn): out of it
//
// Apply comes before Applied, so a key is at every moment in the overlay, in the applied state (staged or in Pebble), or the same in both.
package kv
