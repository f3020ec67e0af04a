// Package aof reads the append-only files (AOF) of Redis and Valkey.
//
// An AOF is an optional RDB snapshot followed by commands, encoded as in the replication stream.
// Since Redis 7.0 it is a directory, whose manifest lists a base file and incremental files.
package aof
