// Package emptyranges remembers key ranges in which Pebble has no live row, so that scans seek past
// their tombstones (R27).
//
// A queue leaves a run of tombstones in front of its first element. Compacting the run costs as
// much as rewriting all of L0 and the level below it, so it pays only rarely. Until then, this
// cache limits each scan to a few dozen skipped rows.
//
// The ranges are a cache of one store, and are not stored. The invariant is that Pebble has no live
// row in a range of the current [View]:
//
//   - A commit splits the ranges around the rows that it sets, before they become visible.
//   - A scan that has skipped many rows proposes their range. It may have missed a concurrent
//     commit, so scans do not use the proposal, but commits split it.
//   - A second scan, which began after all earlier commits had ended, confirms the part that it
//     finds empty too.
package emptyranges
