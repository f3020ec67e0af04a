// Package etcdstore stores the epoch token, a group's leader lock, in one key of an etcd cluster.
//
// # Guarantees
//
//   - CompareAndSet is one etcd transaction. It succeeds only if the key is unchanged since it was
//     read and failover.Advance allows the change. If the reply is lost, the store reads the key
//     once more and compares a nonce stored with the record. An outcome that is still unknown is an
//     error, never a success.
//   - Load is linearizable, because etcd confirms its leader before it replies.
//   - Watch uses an etcd watch, and reads the key to catch up on missed changes.
//
// # Assumptions
//
// No other program writes the key, and etcd is not restored from a backup while the group runs. A
// rolled-back token would allow an epoch to be granted twice. Nodes that have seen the higher epoch
// would still reject the lower holder (R3).
//
// The store uses no etcd lease. A deposed active is stopped by the fence and by the voters' read
// lease (R14); see failover/DESIGN.md.
package etcdstore
