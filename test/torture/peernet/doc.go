// Package peernet relays the peer connections of a test cluster and injects network faults. It
// needs no privileges.
//
// The membership holds one address for each node, so a relay for each pair of nodes, as with
// package faultproxy, would be bypassed after the first membership change. Here each node has one
// relay, which reads the name of the dialing node from the handshake. The nodes must not use TLS.
package peernet
