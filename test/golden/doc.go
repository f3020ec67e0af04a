// Package golden keeps what this version writes to disk, and opens it from now on: the format promise.
//
// 1.0/ holds, for each format, what TestWrite made once with the version named in 1.0/expected.json:
//
//	node/      the data directory of a node: identity, epoch slots, token slots, log, state
//	snapshot/  a snapshot with its manifest
//	archive/   an archive with one backup and the log
//	raft/      the journals of a voter of the token log
//
// 1.1/ holds what is new since:
//
//	raft/      the journals of a voter whose token log was begun anew
//	members/   a node's record of members and terms
//	roster/    the same with a roster
//	collections/  the data directory of a node with a value of each type, and a script
//
// c37610b/ holds a whole cluster that this release wrote: all types, two groups, an added member
// and an archive. TestGoldenCluster in package test opens it.
//
// A later version must open all of it and find what expected.json says. A directory is never changed; a version that writes a new format adds a directory of its own.
package golden
