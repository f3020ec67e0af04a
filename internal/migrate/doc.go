// Package migrate imports data from Redis or Valkey into a group, and exports it as an RDB file.
//
// # Guarantees
//
//   - Clients can neither read nor write while a file is loaded. The marker that blocks them is
//     part of the replicated state, so it survives a failover.
//   - If an import into an empty state is interrupted, the active removes the partial data, and the
//     import can be repeated.
//   - A live import applies each command exactly once. The source's replication offset is stored in
//     the same record as the effects, and the next active resumes from it.
//   - During a live import, clients cannot write and only the source expires keys.
//   - Redis and repld never both accept writes, even if CutOver or HandBack is interrupted.
//   - Each record checks the id of its operation (migrationMark.requireCurrent) and the term of
//     this node, so an operation that was undone never continues. Redis is fenced by its connection
//     (control).
//   - A restored copy of an incomplete import is undone like an interrupted one. That of a merge
//     stays closed to clients until the operator accepts it.
//   - An interrupted merge leaves each key with its old value or the complete new one.
//   - No key is skipped unless the request allows it.
//   - Large collections are streamed, never held in memory whole.
//
// # Following
//
// Abort leads from each of these states back to the first.
//
//	       Follow                    load complete                     CutOver
//	empty ───────▶ loading (-LOADING) ───────────▶ following (-READONLY) ─────▶ writable
//	                       ▲                                 │
//	                       └───── full resynchronization ────┘
//
// # Redis Cluster
//
// A group replicates from each shard that has some of its slots, and skips the keys of other
// groups. It answers -LOADING until package shardimport cuts all groups over. The source is never
// changed, so here it is the operator who keeps clients from writing to both sides.
package migrate
