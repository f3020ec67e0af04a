// Package wal implements the write-ahead log. It stores frames of records in segment files, and
// provides group commit, crash recovery, and readers that tail the log.
//
// # Guarantees
//
//   - A record that Durable, OnDurable or AppendFrames reported as durable survives any crash. If
//     corruption destroys it, Open returns an error or reports the possible loss in Recovery.Doubt.
//     It is never lost silently (R1, R8).
//   - A frame has the same bytes on disk, on the wire and in the archive. Two nodes with the same
//     (LSN, hash) have the same history.
//   - Flipped bits and truncated, swapped, duplicated or misplaced data are detected. Each frame's
//     hash is seeded with the hash of the previous frame, and each segment records its owner and
//     its position in the log.
//   - After a write or sync has failed, nothing more is acknowledged and the sync is not retried
//     (R10).
//   - A suffix of the log is saved before it is truncated (R9).
//
// The package assumes that the disk writes 512-byte sectors atomically, that a successful sync
// makes data durable, that no other process writes to the directory (the node holds a lock), and
// that corruption does not produce a matching 64-bit hash.
//
// # Frame format
//
// A frame is a 64-byte header followed by the payload. Numbers are little endian.
//
//	offset  size  field
//	     0     4  magic "RPF1"
//	     4     1  codec: 1 none, 2 S2, 3 zstd
//	     5     1  flags
//	     6     2  check: CRC-16 of the header, excluding check and hash
//	     8     4  stored payload length
//	    12     4  raw (uncompressed) payload length
//	    16     4  number of records
//	    20     4  committed delta: first LSN - 1 - committed LSN; all ones if unknown
//	    24     8  epoch
//	    32     8  first LSN
//	    40     8  time in Unix nanoseconds
//	    48     8  hash of the previous frame
//	    56     8  hash: xxhash64 of bytes 0..55 and the payload, seeded with the previous hash
//	    64        payload, compressed with the codec
//
// Each record in the raw payload consists of its kind (u8), its length (uvarint) and its bytes. The
// committed LSN is the one known when the frame was written. The check lets recovery trust the
// length even if the payload is torn. The offsets of magic, check and hash, and the bytes that they
// cover, are the same in every format version.
//
// A frame is never larger than its raw payload plus 64 bytes, because a payload that does not
// shrink is stored uncompressed. So is a payload whose compressed form contains a sector's worth of
// zeros, which step 7 of recovery would mistake for a torn write.
//
// # Segment format
//
// A segment is a file of SegmentBytes. It is zero-filled and synced in advance, so that a commit
// changes no file metadata and its fdatasync is fast. A trimmed segment is recycled, and its old
// frames remain in the file until they are overwritten. A segment is not recycled if a client value
// in it contains a frame.
//
//	0         256                                                        SegmentBytes
//	┌─────────┬─────────┬─────────┬──────┬─────────┬────────────┬───────────────────┐
//	│ header  │ frame   │ frame   │ join │ frame   │ 64 zeros   │ zeros or old bytes│
//	└─────────┴─────────┴─────────┴──────┴─────────┴────────────┴───────────────────┘
//	                              └ one write ─────┘
//
// The header holds the cluster, group, incarnation, sequence number, first LSN, the position that
// precedes the segment, and a checksum. It is synced after all earlier segments and before the
// first frame, so it proves that the log was durable up to that position.
//
// Every write ends with a terminator of 64 zeros, which the next write overwrites. Zeros where a
// frame is expected therefore mark the clean end of the log. Anything else is a torn write or
// corruption, never stale data from a recycled file.
//
// A standby appends several frames in one write. Each of them except the first is preceded by a
// join mark, because a frame does not prove that earlier frames of the same write were durable.
//
// # Files
//
//	00000000000000000007.seg    segment 7; preallocated and unused if its header is zero
//	00000000000000000003.spare  recycled segment, waiting to be reused
//	clean                       clean-shutdown marker: the log ends at this position
//	intent                      a truncation or reset is in progress; recovery redoes it
//	doubt                       a truncated tail may have contained durable records
//	newest                      the last segment that has been begun, until a clean shutdown
//	epochs                      epoch boundaries in the trimmed part of the log
//	epochs-full                 epoch boundaries up to the last full segment; optional
//	*.tmp                       incomplete file
//
// # Recovery
//
//  1. If there is an intent marker, the truncation or reset is redone from the start, which makes
//     it atomic.
//  2. Segment numbers must be contiguous, and every header must be valid, belong to this log and
//     match its file name. The last files may have no header, because they were preallocated.
//     Anything else fails with ErrCorrupt, ErrForeign or ErrVersion.
//  3. The hash, chain, LSN and epoch of every frame are checked. A full segment must end where the
//     next one begins. For the segments before SkipBefore, this step is left to the first read or
//     scrub. No frame is returned unless it is proven to belong to this history.
//  4. The log ends cleanly if its last frame is followed by zeros and no valid frame is found
//     further on.
//  5. A valid frame further on that has a higher LSN and belongs to another write proves
//     corruption, and Open fails. Frames with lower LSNs are stale data in a recycled segment and
//     are ignored. Frames of the same write prove nothing.
//  6. Open also fails if the log ends before the clean-shutdown marker or KnownDurable, or if the
//     newest segment is missing. With OnlyCopy, it fails if that file has become shorter.
//  7. Otherwise the invalid tail is truncated. It may have been acknowledged, unless it is provably
//     a torn write (one of its sectors is still zero, or its terminator is missing). Without such
//     proof Recovery.Doubt is set, and persists until SettleDoubt is called.
//  8. The last write is rewritten and synced, because after a failed sync it may exist only in the
//     page cache.
//  9. The clean-shutdown marker is durably removed before anything is appended.
//
// Before step 7, recovery only cleans up after interrupted operations, so a log that Open rejects
// is left unchanged. The pure function decide implements steps 4 to 7.
//
// # Writing
//
// [Log] is synchronous: a standby appends and syncs on its own goroutine with AppendFrames.
// [Writer] adds group commit for the active. Append copies a record into the current frame; a
// single goroutine publishes the frame to readers, writes it, syncs it and calls OnDurable. Readers
// get the frame from memory before the sync, so that the standbys' syncs overlap the local one.
package wal
