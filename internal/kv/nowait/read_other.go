//go:build !linux || portable

package nowait

// readCached reports false, because only Linux can restrict a read to the page cache.
func readCached(uintptr, []byte, int64) bool { return false }
