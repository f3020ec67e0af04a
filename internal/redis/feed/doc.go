// Package feed implements the change feed (change data capture). It delivers each committed change
// to a group's keys once and in order, as specified in docs/reference/change-feed.md.
//
//	log ─► visible frames ─► page (decoded once for all readers) ─► Read (filtered by Query)
//
// The server keeps no state for a reader between requests: the reader's ID gives its position and
// is valid on every node. A read does its work on the caller's goroutine. Recent frames are cached
// in memory while the feed is in use, and older ones are read from the log.
//
// # Guarantees
//
//   - Only changes that are committed and visible on this node are delivered.
//   - If the record of an ID is no longer in this node's history or log, Read returns a
//     *ChangesLostError. It never skips changes silently.
//   - The changes of one record are delivered together.
//   - The memory that the feed retains is bounded, regardless of the number of readers and the
//     length of the log.
package feed
