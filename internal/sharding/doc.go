// Package sharding decides which hash slots a group serves, and connects the groups of a cluster.
//
// # Ownership
//
// The configuration assigns each slot to one group. A group that has all slots needs nothing else.
// Otherwise only a record in the group's replicated state grants the right to serve, so neither an
// edited file nor a backup of the wrong group can hide keys. An [Owner] writes it in two steps:
//
//	unclaimed ──▶ claimed    the group is empty, all other actives answer, and none serves
//	claimed   ──▶ serving    all other groups have claimed
//
// No group accepts a key before all have a record. A group without one that finds another group
// serving has therefore lost its data. It refuses clients until an operator decides.
//
// # Directory
//
// Each process has a [Directory] of the members and the active of every group. It directs clients,
// admin requests and published messages, tells the process which groups to join, and notices a
// group that is down. Processes long-poll each other over the peer port. A connection starts with
// TLS, then each side sends
//
//	length u16, big endian | hello as JSON
//
// and HTTP follows. Any node may read reports and status. Everything else, and the content of
// reports, is accepted only from data nodes: those in the configuration, and those that a data node
// reports as holding a group.
//
// # Restore
//
// A restored group begins a new history on one node, and names the histories that it replaces.
// Package rules has the protocol that admits its copy.
// Directories pass those names on and store them. A process that knows such a history ignores its
// reports and closes its own copy of it ([ErrReplaced]). The restored node adds each of the other
// members once that node has no copy ([Owner.AddRestoredMembers]).
package sharding
