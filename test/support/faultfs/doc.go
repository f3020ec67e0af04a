// Package faultfs provides fault-injecting storage for tests. Its two parts, [Disk] and [FS], can
// be used separately or stacked.
//
// Disk is an in-memory file system that records every change. One recorded workload is enough to
// simulate a power loss at any point: Crash(n, policy) builds the disk as it could be found if
// operation n was the first that did not happen. All Disks of one Clock share the numbering.
//
//	[0 create][1 write][2 write][3 sync][4 rename][5 write]
//
// In this trace, the sync makes writes 1 and 2 durable, but not the directory entry created by 0.
// For Crash(6, p), operations 0, 4 and 5 are unsynced, and p decides which of them survive.
//
// FS wraps any vfs.FS and injects faults by rule: short, lost, misdirected and stale I/O, bit
// flips, errors, failed syncs that drop data, and slow or stuck calls. Rules select operations by
// kind, path, occurrence and seeded probability.
//
// Disk assumes only the minimum that POSIX guarantees:
//
//   - A write is durable once its file is synced, a directory entry once its directory is synced,
//     and a rename once both directories are synced.
//   - Until then, each change may be lost independently and in any order. A write may also leave
//     zeros or survive in part: any of its 512-byte sectors or, with Torn, any prefix. A rename is
//     atomic.
//   - RemoveAll is a series of removals, each of which may be lost.
//
// The log's tests use vfs.MemFS and CrashClone, which suit a quick check between two operations.
// But MemFS never keeps an unsynced removal or rename, never tears a write within 4 KiB, cannot
// lose just one write, does not model dropped pages, and can be cloned only while the workload
// runs. Disk can examine every crash point afterwards.
//
// A Disk keeps a copy of everything ever written to it in memory.
package faultfs
