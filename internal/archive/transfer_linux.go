package archive

import (
	"os"

	"golang.org/x/sys/unix"
)

// startWriteBack is only a hint. It does not wait, so a write error is left for the sync to report.
func startWriteBack(f *os.File, offset, size int64) {
	_ = unix.SyncFileRange(int(f.Fd()), offset, size, unix.SYNC_FILE_RANGE_WRITE)
}
