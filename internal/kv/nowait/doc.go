// Package nowait gives Pebble nonblocking reads: they succeed if their blocks are in Pebble's block
// cache or in the kernel's page cache, and otherwise fail with [ErrWouldBlock].
//
// A read can wait for the disk in three places:
//
//   - In a system call. [FS] asks Linux not to wait (RWF_NOWAIT). Where the system or the file
//     system cannot do that, every block outside the block cache counts as being on the disk.
//   - Behind another goroutine that is reading the same block. An iterator with [Context] does not
//     wait there. Pebble's Get takes no context, so use it only while [FS.Waiting] is false. It can
//     then wait only for a read of its own block that began at the same moment.
//   - While it opens a table. Pebble shares the result among all readers of the table, so opening
//     must not fail, and the read becomes a blocking one. Open tables in advance.
//
// Pebble passes nothing from its caller to the file system, so the mode is a property of the
// goroutine: see [Set].
package nowait
