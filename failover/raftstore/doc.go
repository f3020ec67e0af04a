// Package raftstore stores the epoch token, a group's leader lock, in an embedded Raft log
// (hashicorp/raft) called the token log. All data nodes and witnesses are its voters.
//
// # Guarantees
//
//   - CompareAndSet has the same result on all voters, because the state machine applies
//     failover.Advance in log order. It takes effect only once, even if it is retried on a new
//     leader.
//   - Load is linearizable. The leader replies only after a majority of the voters has accepted a
//     request of its term that was sent after the Load began.
//   - R10: After a failed journal write or sync, the voter makes no further promises and asks the
//     node to exit.
//   - R11: A voter with a new disk does not vote until a majority of the others has admitted it. If
//     a majority of the disks is lost at once, the log stops until an operator intervenes.
//   - Any majority of the voters can make progress. Only the first start requires all of them.
//
// # Assumptions
//
// Streams run over the sessions between nodes, which identify the peer. The directory belongs to
// this voter alone and is never restored from an older copy, because a voter that forgot its votes
// but kept its id cannot be distinguished from one that never voted.
//
// # Voter identity
//
// Each new journal gets a random id. A voter's Raft id and address both consist of its name and
// that id, such as b@3f0c…, and every Raft stream starts with the destination address. Messages for
// a voter that has lost its disk therefore never reach its replacement. A voter without a journal
// generates an id and queries all voters:
//
//	all respond and are new           ─▶ the first by name bootstraps the log with all ids
//	a log contains this id            ─▶ participate
//	a log does not contain it         ─▶ ask its leader to replace the old id ─▶ participate
//	one is down and none has started  ─▶ wait
//
// A voter whose id has been replaced, because its node ran without the disk for a while, discards
// its journal once the leader has confirmed that. It then joins under a new id.
//
// The leader keeps the Raft configuration in line with the nodes' voter lists. It removes a voter
// once a majority of the others no longer lists it, and readmits one that is listed again.
//
// # Files
//
// Two journal files, written and synced one after the other, hold Raft's durable state: term, vote,
// log and snapshot. A record has this little-endian layout:
//
//	 0  magic u32     "RPJ1"; the last byte is the version, which is 2 for a state on a
//	                  branch so that older programs reject it
//	 4  length u32    of the document
//	 8  number u64    sequence number of the change, without gaps
//	16  hash u64      xxhash64 of bytes 0..15 and the document, seeded with the previous
//	                  record's hash (0 for the first record of a file)
//	24  document      a change in JSON; the first record of a file holds the whole state
//
// A file that does not end with a complete record was torn by a crash or is damaged. The other file
// must then be intact and at least as new, or the voter refuses to start. A file that has grown too
// large is rewritten from the state to a temporary file, synced and renamed. The state takes a few
// kilobytes.
package raftstore
