// Package psyncserver lets Redis, Valkey or a compatible tool replicate from this node with PSYNC.
//
// The log contains effects on rows, but a replica needs commands on keys. The server therefore
// sends the delta between one pinned snapshot and the next. The log between them identifies what
// changed, and the two snapshots supply the old and new values.
//
//	RDB file of snapshot 0 ─► MULTI delta 0→1 EXEC ─► MULTI delta 1→2 EXEC ─► …
//
// # Guarantees
//
//   - A replica always holds a committed state, with no partial or uncommitted records. It may skip
//     intermediate states.
//   - No write waits for a replica, and no log is retained for one. A slow replica gets larger
//     deltas. It is disconnected when the names of its pending changes exceed maxChangeSetBytes.
//   - Each connection has its own replication ID and starts with an RDB file. A replica therefore
//     never mixes two histories, whatever happened to the node between connections.
//   - A replica is disconnected when the node stops serving reads, so that it does not delay
//     replacing the state.
//
// The expiry of hash fields is sent after the RDB file or transaction, because Redis before 7.4
// would otherwise reject all of it. Such a server logs an unknown command, and receives HDEL when
// the field expires. The rare stream without a portable RDB encoding
// (rdb.IsNonPortableStreamString) is also sent after the file.
//
// A [Cursor] writes the same deltas for an append-only file.
//
// A module value is sent whole, with RESTORE. A replica that is found to lack an enabled module
// gets no full sync.
package psyncserver
