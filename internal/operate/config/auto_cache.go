package config

const (
	minAutoCache     = Size(16 << 20)
	unknownAutoCache = Size(160 << 20)
)

// autoCache returns what "state.cache: auto" means for a process with the given memory, which is 0
// if unknown. Most is left to the page cache, which holds the same data compressed.
func autoCache(memory int64) Size {
	if memory == 0 {
		return unknownAutoCache
	}
	return max(Size(memory/4>>20<<20), minAutoCache)
}
