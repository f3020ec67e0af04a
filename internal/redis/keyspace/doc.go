// Package keyspace generates keyspace notifications (notify-keyspace-events) with the event names
// of Redis 7.0.
//
//	command ─► Events.WrapHandlers inspects its keys before and after ─► events of the record
//	                                                                │ kv.Txn.OnAppend
//	                                                                ▼
//	subscribers on all nodes ◄── pubsub ◄── Events.PublishUpTo ◄── eventQueue, in log order
//
// Command handlers are unaware of notifications. Watch wraps the handlers, so it covers every
// caller: clients, EXEC, scripts and unblocked commands. One table maps commands to events, and a
// command's writes determine whether its event occurred. Events are queued when their record is
// appended to the log and published once it is visible. A record that is discarded or has an
// unknown outcome therefore publishes nothing. While notifications are disabled, the cost is one
// atomic load per command.
package keyspace
