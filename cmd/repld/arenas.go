//go:build linux && cgo

package main

/*
#include <malloc.h>
#include <stdlib.h>
#include <unistd.h>

// By default glibc creates up to eight malloc arenas per processor. Memory that Pebble's cache
// frees in one arena cannot be reused by the others, which wasted a fifth of all memory.
// One arena per four processors is enough, because only cache misses allocate. Blocks as large as
// a memtable are returned to the system immediately, to avoid fragmentation. The environment can
// override both; see mallopt(3). This must run before any thread exists, and so before Go starts.
__attribute__((constructor)) static void limit_arenas(void) {
#ifdef M_ARENA_MAX // not in other C libraries
	if (getenv("GLIBC_TUNABLES"))
		return;
	long n = sysconf(_SC_NPROCESSORS_ONLN) / 4;
	if (!getenv("MALLOC_ARENA_MAX"))
		mallopt(M_ARENA_MAX, n < 1 ? 1 : n);
	if (!getenv("MALLOC_MMAP_THRESHOLD_"))
		mallopt(M_MMAP_THRESHOLD, 1 << 20);
#endif
}
*/
import "C"
