// Package keyrestore copies keys from an earlier state into the running group, for replctl restore
// --keys (R37). It runs on the active, and writes ordinary records. Package restore/keys is its
// caller.
//
// A run is three requests. The caller keeps their results and the nodes keep nothing, so any later
// active can resume it:
//
//  1. [Service.Start] returns the applied position, which is the start of the run.
//  2. [Service.FindTarget] turns a time or an effect into a point at or before the start.
//  3. [Service.Restore] builds the state at that point in a scratch directory, and goes through its
//     matching keys. [decide] says what happens to each.
//
// # A key returns as it was when it was removed
//
// A mistake takes time, so no single state has the last value of each key that it removes:
//
//	base ─────────▶ target ── the mistake ──────▶ through ────────▶ start ─────────────▶ now
//	     builder              tracer, lateValues          tracer          changedKeys
//
// The third request reads that log once. [tracer] is the pure rule, which gives each key a [fate].
// Most keys are not written between the target and their removal, and come from the target.
// [lateValues] saves the others. Both keep their data on disk, because it can exceed the memory.
//
// # Every deletion is accounted for
//
// A record says what it deletes, as opposed to what a client takes ([layout.NoteLoss]). The run
// undoes one deletion of a key: its first match in the series. Each other one that counts
// ([tracer.changeOf]) adds to the [losses] of its key, and [account.problem] then names the key. So
// it does if a record without the note leaves a doubt.
//
// The records of a run have a [layout.NoteRestored], by which a later attempt or run tells a queue
// that has returned and was drained from one that has not returned.
//
// # A client's write wins
//
// A key is written only if no record since the start has changed it, other than by expiry. That
// includes the records of an earlier attempt, so a key returns at most once. Each batch of keys
// takes these steps:
//
//	watch    register a watcher for each key, and wait until the earlier records are applied
//	follow   read the log up to the applied position, and note its keys in [changedKeys]
//	decide   compare each key with the present state
//	write    under the sequencer lock, write the keys whose watchers are clean
//
// A record before the watch is found by the second step, and a later one by the last. A key with a
// dirty watcher takes the steps again. A flush or swap of a database with matching keys is found in
// the same two ways, and ends the run.
//
// # A key appears whole
//
// A small key is one record. The rows of a large one are staged by [kv.KeyCopy] under an ID that is
// marked as garbage, and its last record gives them to the key. After a crash or failover, the
// usual sweep removes them (R24).
package keyrestore
