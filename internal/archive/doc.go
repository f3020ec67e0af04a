// Package archive stores a group's backups and its continuous log outside the cluster, in a
// directory, an S3-compatible store or Azure Blob Storage, for point-in-time recovery and log
// shipping.
//
//	PREFIX/CLUSTER/GROUP/
//	  about.json                     format version and whether objects are encrypted
//	  history/ID                     empty; names the history that the archive belongs to
//	  objects/ab/abcdef…             state files, content-addressed and uploaded only once
//	  copies/abcdef….N               the same content again, if the store refuses to replace an
//	                                 object; N has 8 digits, and readers try the highest first
//	  backups/LSN-ID.json            backup manifest (position, digest, files); written
//	                                 last, so a backup is either complete or absent
//	  checks/LSN-ID.json             the digest or the problem of a backup whose rows were
//	                                 checked after its manifest was written
//	  log/FIRST-LAST-EPOCH-PREV-END  frames, exactly as on disk and on the wire; PREV and
//	                                 END are chain hashes
//	  notes/damaged-OBJECT           an object or a copy is wrong; a backup uploads it again
//	  notes/gap-LSN                  the log is missing or damaged somewhere up to LSN
//	  notes/branch-EPOCH-LSN         EPOCH continues after LSN, before the end of the log
//	  notes/protected-ID             expiry keeps that backup and the log after it
//	  notes/reading-ID-NONCE         the same, for an hour after the note was last written
//	  notes/expiring-ID-NONCE        for an hour, no reader begins: expiry may remove that backup
//	  machines/N.json                the members of the group; the highest N counts
//	  generations/N/                 this layout again, from N = 2, after a restore of the group
//	                                 into its own cluster; begins with its history/ID
//	  chain/parent-N-EPOCH-LSN-HASH-TIME
//	                                 the log continues generation N after that position, and
//	                                 the history began to serve at TIME, in Unix nanoseconds;
//	                                 N is 0 if only the time is known
//	  chain/replaces-ID              a copy of the label of an earlier generation
//	  chain/deleted                  an operator has deleted the backups and the log
//
// Notes are empty. They are hints in so far as every reader verifies what it reads.
//
// # Generations
//
//	1  ──B────────┬─────B──────         B: a backup
//	2        fork └──────┬───B────
//	3               fork └──────
//
// The objects in chain are empty too. The hash chain runs through each fork, so a restore of
// generation 3 can begin with the first backup of generation 1. A generation depends on its parent
// until it has a backup and its log after the fork has expired. Until then, expiry in the parent
// keeps a backup and the log that lead to the fork. Only [Archive.DeleteGeneration] removes a
// generation. One that was restored from another archive has no parent, and needs a backup.
// The first backup of a generation has the store copy the objects that earlier ones have.
//
// A [Log] is the path of one history through the generations. What lies off the path of the
// current history has been [Undone].
//
// # Guarantees
//
//   - Objects are immutable, and each name identifies its content. A crash at any point leaves only
//     unreferenced objects, which expiry removes. A retry reuses them and uploads the rest.
//   - The store may delete objects by age with a lifecycle rule. Each backup refreshes the
//     timestamps of the objects that it reuses, and rewrites about.json.
//   - The store may refuse to overwrite and to delete objects, and may move them to cold storage.
//     A backup reuses no cold object.
//   - Everything is verified when it is read: objects by their SHA-256 (keyed if encrypted), and
//     frames by their own hashes and the hash chain. The chain also detects chunks that are
//     missing, duplicated or from another history.
//   - Only committed frames are archived. After a promotion that discarded records, the archive
//     contains two branches of the log. A Path follows one of them, by default that of the newest
//     epoch.
//   - Following or continuing the log costs the same at any age of the archive (see [Tail]), and no
//     call waits for a store that has stopped responding.
//   - Memory use does not depend on the data size, because all data is streamed and log chunks have
//     a size limit.
//
// With a key file of age identities, every object except about.json is encrypted on the client.
// Content addresses are then keyed too, so that they reveal nothing about the data.
package archive
