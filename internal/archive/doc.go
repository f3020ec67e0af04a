// Package archive stores a group's backups and its continuous log outside the cluster, in a
// directory or an S3-compatible store, for point-in-time recovery and log shipping.
//
//	PREFIX/CLUSTER/GROUP/
//	  about.json                     format version and whether objects are encrypted
//	  history/ID                     empty; names the history that the archive belongs to
//	  objects/ab/abcdef…             state files, content-addressed and uploaded only once
//	  copies/abcdef….N               the same content again, if the store refuses to replace an
//	                                 object; N has 8 digits, and readers try the highest first
//	  backups/LSN-ID.json            backup manifest (position, digest, files); written
//	                                 last, so a backup is either complete or absent
//	  log/FIRST-LAST-EPOCH-PREV-END  frames, exactly as on disk and on the wire; PREV and
//	                                 END are chain hashes
//	  notes/damaged-OBJECT           an object or a copy is wrong; a backup uploads it again
//	  notes/gap-LSN                  the log is missing or damaged somewhere up to LSN
//	  notes/branch-EPOCH-LSN         EPOCH continues after LSN, before the end of the log
//	  notes/protected-ID             expiry keeps that backup and the log after it
//	  notes/reading-ID-NONCE         the same, for an hour after the note was last written
//	  notes/expiring-ID-NONCE        for an hour, no reader begins: expiry may remove that backup
//	  generations/N/                 this layout again, from N = 2, after each restore of a shard
//	                                 into its own cluster; begins with its history/ID
//
// Notes are empty. They are hints in so far as every reader verifies what it reads.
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
