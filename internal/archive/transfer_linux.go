package archive

import (
	"golang.org/x/sys/unix"
)

// startWriteBack is only a hint. It does not wait, so a write error is left for the sync to report.
func startWriteBack(fd uintptr, offset, size int64) {
	_ = unix.SyncFileRange(int(fd), offset, size, unix.SYNC_FILE_RANGE_WRITE)
}
