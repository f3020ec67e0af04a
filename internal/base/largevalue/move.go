package largevalue

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Move is like [Append], but leaves the contents of from undefined. It returns the pages of a large
// slice to the operating system as it copies them. The former copies of a growing buffer would
// otherwise stay resident, and take twice as much as the buffer itself.
func Move(b, from []byte) []byte {
	if len(from) < Threshold {
		return append(b, from...)
	}
	for b = Grow(b, len(from)); len(from) > 0; {
		n := min(len(from), ChunkSize)
		b = appendChunk(b, from[:n])
		releasePages(from[:n])
		from = from[n:]
	}
	return b
}

// releasePages frees the pages that lie wholly within b. They stay mapped.
func releasePages(b []byte) {
	page := os.Getpagesize()
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) & uintptr(page-1))
	if n := (len(b) - skip) / page * page; n > 0 {
		_ = unix.Madvise(b[skip:skip+n], unix.MADV_DONTNEED) // if not, the collector frees them
	}
}
