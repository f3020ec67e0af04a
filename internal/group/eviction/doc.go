// Package eviction keeps the data of a group below its size limit.
//
// The active stores the configured limit in the state, counts the data that is older than the
// limit, and evicts keys with ordinary log records. A key is evicted only if the stored limit
// selects it. By default it must also have a TTL, and those that expire soonest go first. For an
// LRU policy, the active tracks the use of keys in memory, so a read writes nothing.
//
// A failover does not change the limit. The stored one is replaced only if all data nodes are
// configured with the same new one, or if a reload changes it on the active. One pure rule, decide,
// says whether the stored limit may evict at present.
package eviction
