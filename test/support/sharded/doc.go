// Package sharded adds the operations of cluster mode to a [cluster.Initialized] cluster: keys and
// addresses of a shard, its members, and moves.
package sharded
