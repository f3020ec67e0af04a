package config

import "repld/internal/operate/settings"

const (
	minAutoCache     = settings.Size(16 << 20)
	unknownAutoCache = settings.Size(160 << 20)
)

// autoCache returns what "state.cache: auto" means for a process with the given memory, which is 0
// if unknown. Most is left to the page cache, which holds the same data compressed.
func autoCache(memory int64) settings.Size {
	if memory == 0 {
		return unknownAutoCache
	}
	return max(settings.Size(memory/4>>20<<20), minAutoCache)
}
