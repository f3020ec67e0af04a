// Package verify checks that all data nodes have the same data. The active appends a mark to the
// log, each node computes a digest of its state when it applies the mark, and the positions and
// digests are compared. States that differ are compared range by range, and replaced if an operator
// requests it.
//
// The active also runs this check periodically, and every node compares its log with the log
// positions in its peers' heartbeats.
package verify
