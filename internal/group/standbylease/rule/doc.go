// Package rule decides when a standby may answer a linearizable read from its own state (R32). It
// reads no clock and does no I/O. Package standbylease runs it in a node, and test/coresim in the
// simulator.
//
// It maintains one invariant: while a standby's lease is valid, no node commits a record that the
// standby has not received. A [Ledger] grants leases, and tells who must wait for them. A [Stream]
// holds the standby's lease, and knows which keys the received records change.
//
// internal/group/standbylease/DESIGN.md has the conditions and the argument.
package rule
