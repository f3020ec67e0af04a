// Package importfile checks the files of a Redis or Valkey, and converts them to the one format
// that a node imports: a plain RDB file.
//
// An append-only file (AOF) is replayed into a temporary state, not into the cluster. Every
// command has therefore succeeded before the cluster changes, and in a merge, an INCR or FLUSHALL
// of the file cannot affect the cluster's own keys.
package importfile
