// Package reshard moves the data of a running cluster to a new cluster with other groups.
//
// A source is a group of the old cluster, a target a group of the new one, and a pair is a source
// and a target whose slots overlap. The coordinator is the active of the new cluster's first group.
// Each role keeps a mark in its replicated state, so a successor continues where an active stopped.
//
//	replctl ─▶ coordinator ─▶ targets: begin, check, await, open, resume, fence, end
//	                       ─▶ sources: attach, attached, seal, moved, resume, end, relay, retire
//	           each target ─▶ its sources: pull, digest
//
// Every message is idempotent, names its reshard by an ID, and states only what its sender has
// committed. The receiver checks it inside the record that it writes (R24). The files rules_*.go
// hold the transitions as pure functions, and term.update is the only place that commits them.
//
// # The copy
//
// A target pulls pages from each of its sources, and writes each page and the next cursor in one
// record; see kv.Snapshot.CopyPage. After an exact page, its keys of that pair equal a snapshot of
// the source. If the source cannot continue from the cursor, the target clears itself and starts
// again. A check compares the digests of each pair's slots at an exact page, while writes go on.
//
// # The cut-over
//
//	source       attached ⇄ sealed(n) ─▶ moved(n) ─▶ retired; all but retired ─▶ ended
//	target       copying ─▶ open; copying ─▶ ended ─▶ released
//	coordinator  copying ⇄ cutting(n) ─▶ open(n) ─▶ done; copying, cutting ─▶ aborting ─▶ aborted
//
// After a check, the coordinator commits cutting(n), seals the sources, and waits until each target
// is ready(n): it has an exact page with the seal n from each source. One record, which requires
// cutting(n), then decides between open(n) and copying. The latter closes attempt n. For as long as
// a phase lasts, the coordinator repeats the message that it calls for.
//
// # Lost records
//
// A mark stores its origin. If the history has been cut since then, by a promotion with data loss
// or a restore, a source may have lost its seal and the coordinator its decision.
//
// Such a source is in doubt, and holds its clients until it hears moved, or a resume that names its
// present origin. Each of its nodes also stores attached and moved in a file, which outlasts a
// rollback to before attach. A source that has lost both mark and file is closed again by the next
// moved, and raises an alarm.
//
// Such a coordinator is unsure. It fences all targets, so that no delayed message can open them,
// and then completes the cut-over if it finds that one was decided, and otherwise aborts.
//
// # Guarantees
//
//  1. No slot is writable in both clusters, and every acknowledged write is in the one that serves.
//     A target is closed from begin, which precedes attach, until open(n). That needs all sources
//     sealed(n), and the target ready(n). The record that seals a source also freezes its
//     sequencer, so no write follows it.
//  2. A source is unsealed only with proof that no target has opened or ever will, or by an
//     operator who allows data loss. The proof is a committed record that closes the attempt or
//     aborts the reshard. An unsure coordinator writes that only if all targets are fenced.
//  3. The seal survives a failover, because a new active reads the mark before it admits clients.
//     A promotion with data loss, a rollback or a restore does not lift it silently.
//
// docs/reference/reshard.md lists the losses that cannot be detected.
package reshard
