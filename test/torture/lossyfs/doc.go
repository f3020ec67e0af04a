// Package lossyfs is a FUSE file system for tests that loses unsynced data. Writes stay in this
// process's memory until the file is synced, and only then reach a backing directory, which
// represents the disk.
//
//   - [FS.Cut] simulates a power loss. Unsynced writes are lost, reordered or torn.
//   - [FS.FailSync] fails a file's next sync with EIO and drops its unsynced writes, as Linux does.
//   - [FS.SlowSync] delays every sync.
//
// Directory changes are durable immediately; the power scenarios use ext4 to cover lost entries and
// renames (D21, D22). Before calling Cut, stop all threads that use the file system, so that no
// system call in progress returns.
//
// The package requires root and /dev/fuse; see [SkipReason].
package lossyfs
