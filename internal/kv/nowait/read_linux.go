//go:build !portable

package nowait

import "golang.org/x/sys/unix"

// readCached fills b from the page cache and reports whether it could. If not, the kernel starts to
// read the missing pages. A real error is left for the blocking read to report.
func readCached(fd uintptr, b []byte, offset int64) bool {
	n, err := unix.Preadv2(int(fd), [][]byte{b}, offset, unix.RWF_NOWAIT)
	return err == nil && n == len(b)
}
