// Package sharded runs a cluster in cluster mode from the files that replctl init writes, with
// their TLS, users and placement. Loopback addresses stand in for machines.
package sharded
