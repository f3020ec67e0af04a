// Package keyspace tells what happens to keys: the events of notify-keyspace-events, as Redis 7.0 names them.
//
//	command ─► Events.Watch: looks at its keys, executes it, looks again ─► events of its record
//	                                                                            │ kv.Txn.Then: the record is in the log
//	                                                                            ▼
//	listeners of all nodes ◄── pubsub ◄── Applied: what they tell is visible ◄── row, in the order of the log
//
// No command knows of it. Watch stands around the handlers of those that write, whoever calls them: a client, EXEC, a script, a key that somebody waited for. Which event a command makes is one table;
// whether it made it follows from what it wrote. So a record that was given up, or whose outcome is unknown, tells nothing, and while nobody wants events all this costs one look at a number.
package keyspace
