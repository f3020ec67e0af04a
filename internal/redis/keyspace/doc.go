// Package keyspace generates keyspace notifications (notify-keyspace-events) with the event names
// of Redis 7.0.
//
//	command ─► Events.WrapHandlers inspects its keys before and after ─► events of the record
//	                                                                │ Events.OnRecordEvents
//	                                                                ▼
//	subscribers on all nodes ◄── pubsub.Hub.Applied ◄── pubsub.Record, in log order
//
// Command handlers are unaware of notifications. Watch wraps the handlers, so it covers every
// caller: clients, EXEC, scripts and unblocked commands. One table maps commands to events, and a
// command's writes determine whether its event occurred. Events are published as the messages of
// a transaction are, once their record is visible. A record that is discarded or has an unknown
// outcome therefore publishes nothing. While notifications are disabled, the cost is one atomic
// load per command.
package keyspace
