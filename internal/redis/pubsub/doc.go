// Package pubsub delivers published messages to subscribers on all nodes of a group.
//
//	PUBLISH ──► active's Hub ──► local subscribers
//	                 │
//	                 └─► backlog ──► Hub.WaitMessagesAfter ──► standby's Hub ──► its subscribers
//
// The active orders the messages and keeps the newest in memory, where each standby polls for them.
// This backlog prevents loss between two polls, and between the start of a new active and a
// standby's first poll of it.
//
// Messages are not written to the log. As in Redis, a client that is not subscribed when a message
// is published does not get it, and messages in flight are lost when the active stops.
//
// # Between nodes
//
// A standby runs two internal commands on the active, each over a link of its own. All replies are
// arrays of strings. A cursor is the name of a backlog and the number of a message in it. Each
// tenure of an active has another name, and numbers its messages from 0.
//
//	REPLD.MESSAGES name next                        → name next [mark channel payload]…
//	REPLD.LISTENERS CHANGES [kind channel count]…   → name next
//	REPLD.LISTENERS [kind channel count]…           → nothing
//
// MESSAGES returns the messages from a cursor on, and the cursor after them. The active keeps the
// messages that a polling link has not fetched, within a limit. If it has dropped some, the reply
// does not begin at the standby's cursor, and the standby disconnects its subscribers (R25).
//
// LISTENERS reports subscription counts, which hold until the link closes. With CHANGES it sets
// those that it names, where 0 removes one, and returns the cursor after the newest message. A
// standby confirms a change of subscriptions once it has delivered the messages up to that cursor.
// A client therefore gets the messages that PUBLISH has counted it for, unless the two commands ran
// at the same time.
//
// Without CHANGES, the report replaces all counts of the link. Releases 0.2.0 and 0.3.0 send only
// this form, and answer the other with an error, after which a standby falls back to it. Release
// 0.1.0 has neither command.
package pubsub
