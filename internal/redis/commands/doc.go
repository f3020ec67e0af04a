// Package commands executes commands on the keys of a group: each is a row of a Table and a function that reads a View, or reads and writes a kv.Txn, and
// writes its reply. It knows nothing of connections, batches and transactions, which are package server's.
//
// Replies and error texts are those of Redis 7.0, byte for byte: package difftest compares them.
package commands
