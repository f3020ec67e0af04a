// Package commands executes Redis commands on the keys of a group. A command is an entry in a Table
// plus a handler, which reads from a kv.View or modifies a kv.Txn and then writes the reply.
// This package has the commands on keys of any type; each data type has a subpackage.
// Connections, batches and MULTI/EXEC are handled by package server.
//
// Replies and error texts match Redis 7.0 byte for byte; package difftest compares them.
package commands
