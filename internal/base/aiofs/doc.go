// Package aiofs wraps a vfs.FS so that syncing a file does not block a thread.
//
// The Go scheduler needs 20 µs or more to notice a blocking system call, and runs nothing else on
// that processor until then. A log sync takes a few hundred µs, during which the same frame should
// be sent to the standbys. SyncData therefore submits the sync through Linux AIO (io_submit(2) with
// IOCB_CMD_FDSYNC), and parks the goroutine until an eventfd watched by Go's poller signals
// completion. If the kernel or the file system does not support this, it falls back to fdatasync.
// WriteSync uses the same mechanism to write and sync with a single request.
package aiofs
