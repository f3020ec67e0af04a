//go:build unix

package largevalue

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// releasePages frees the pages that lie wholly within b. They stay mapped.
func releasePages(b []byte) {
	page := os.Getpagesize()
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) & uintptr(page-1))
	if n := (len(b) - skip) / page * page; n > 0 {
		_ = unix.Madvise(b[skip:skip+n], unix.MADV_DONTNEED) // if not, the collector frees them
	}
}
