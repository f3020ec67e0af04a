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
package pubsub
