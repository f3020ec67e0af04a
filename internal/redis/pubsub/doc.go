// Package pubsub brings messages from those who publish them to those who listen, on all nodes of a group.
//
//	PUBLISH ──► Hub of the active ──► its own listeners
//	                   │
//	                   └─ newest messages ──► After, asked by each standby ──► Hub of the standby ──► its listeners
//
// The active gives messages their order, and keeps the newest ones in memory, so that none is lost between two questions, or between two actives after the second one has begun. Nothing of this is in the log: who does
// not listen when a message is published does not get it, and what is under way when the active ends is gone, as with Redis.
package pubsub
