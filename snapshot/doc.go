// Package snapshot transfers the state of a group, as of one log position, to a node that cannot
// catch up from the log. Such a node has no data, is too far behind, or has applied writes that are
// not in the current history (R15).
//
//	sender                                    receiver
//
//	Source.Checkpoint: hard links in
//	  staging/ID/
//	Manifest: sizes and hashes ─────────────> Begin: keep matching files in incoming/
//	Snapshot.Open, for each file ───────────> File: write NAME.part, hash, sync, read back,
//	                                            rename to NAME
//	Release: keep for a while, then remove    Complete: rename incoming/ to state.new/
//	                                          the node: log.Reset(position), then rename
//	                                            state.new/ to state/
//
// # Guarantees
//
//   - A snapshot's files contain exactly the writes up to its position.
//   - Complete creates the target directory with a single rename, after every byte has been synced,
//     read back and verified. After a crash, the directory is either absent or complete (D22). Its
//     presence alone therefore means that it should be installed, and installing can be repeated.
//   - A transfer resumes at file granularity, across restarts of either side and across snapshots.
//     A file is kept if the new manifest lists the same contents. That is true of most files,
//     because the state's files are immutable.
//   - File names come from the peer and are not trusted. They are checked for pattern, length,
//     duplicates and reserved names, and sizes and counts are limited. Nothing is written outside
//     the incoming directory, and links are not followed.
//   - A transfer begins and continues only while the rest of the snapshot fits on the disk.
//   - Only a few snapshots are kept for resuming, and they expire, because they pin disk space that
//     compactions would free.
//
// # Local checkpoints
//
// A [Ring] keeps recent checkpoints on the node itself, so that the state can be rewound:
//
//	ring/making/        being created; renamed once its files are linked, synced and hashed
//	                    and snapshot.json is written
//	ring/LSN-EPOCH-ID/  a complete checkpoint; snapshot.json is replaced to add the digest
//	ring/gone-…/        being removed
//
// OpenRing removes making/ and gone-…/ directories left by a crash. Files that a checkpoint shares
// with the state use no additional space. The number, age and size of checkpoints are limited.
// Later checkpoints and snapshots reuse the hashes of its tables, so a sender reads those once,
// and the receiver detects any damage since they were hashed.
//
// The Manager's staging directory must be on the same file system as the state, and the incoming
// and target directories must share a file system. Manager and Receiver do not limit their rate;
// the stream between them does.
package snapshot
