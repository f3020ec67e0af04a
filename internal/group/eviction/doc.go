// Package eviction keeps the data of a group below its size limit.
//
// The active stores the configured limit in the state, counts the data that is older than the
// limit, and evicts keys with ordinary log records. A key is evicted only if it has a TTL and the
// stored limit selects it. Locks have the shortest TTLs, so a policy for all keys with a TTL would
// evict them first.
//
// A failover does not change the limit. The stored one is replaced only if all data nodes are
// configured with the same new one, or if a reload changes it on the active.
package eviction
