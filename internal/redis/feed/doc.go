// Package feed tells clients each committed change of a group's keys, once and in order: docs/operating/change-feed.md is what it promises.
//
//	log ─► frames, as soon as they are visible ─► page: changes, decoded once for all readers ─► Read: those that a query asks for
//
// A reader has no place here between two questions: its ID says where it is, on every node. Nothing is kept for it, and what it costs is its own goroutine's time. Frames that became visible lately are in memory
// while anybody reads; older ones are read from the log.
//
// # Guarantees
//
//   - Nothing is told that is not committed and visible here.
//   - An ID whose record is not in this node's history any more, or not in its log, is a *LostError, never a gap.
//   - The changes of one record are told together.
//   - What is kept in memory is bounded, whatever the number of readers and the length of the log.
package feed
