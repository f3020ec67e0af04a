//go:build unix

package cache

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// offHeap returns n zeroed values of a type without pointers, outside Go's heap. Only what is used of them is resident. They are given back when owner, through which all use has to go, is collected.
func offHeap[T, O any](owner *O, n int64) []T {
	if n == 0 {
		return nil
	}
	b, err := unix.Mmap(-1, 0, int(n)*int(unsafe.Sizeof(*new(T))), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return make([]T, n) // a limit on address space, perhaps
	}
	runtime.AddCleanup(owner, func(b []byte) { _ = unix.Munmap(b) }, b)
	return unsafe.Slice((*T)(unsafe.Pointer(&b[0])), n)
}
