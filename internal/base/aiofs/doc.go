// Package aiofs is a file system whose files are synced without a thread that waits.
//
// Go learns only after 20 µs or more that a system call takes long, and until then nothing else runs on its processor. A log's sync takes some hundred µs, and what should run
// meanwhile is the very frame's way to the standbys. So SyncData asks the kernel to sync (Linux AIO, io_submit(2) with IOCB_CMD_FDSYNC) and parks the goroutine until an eventfd, which Go's
// poller watches, tells of the end. Where the kernel or the file system does not know that, it is an ordinary fdatasync. WriteSync writes and syncs in the same way, with one request.
package aiofs
