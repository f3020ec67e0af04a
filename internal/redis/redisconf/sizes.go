package redisconf

import (
	"cmp"
	"math"
)

const mebibyte = 1 << 20

// Scale is what the default sizes of a node follow. Zero means unlimited or unknown.
type Scale struct {
	MaxMemory int64
	Volume    int64 // the size of the file system
	// Replicated means that peers or an archive read the log, which then keeps its sizes.
	Replicated bool
}

// Sizes returns upper bounds for the defaults of settings, by key.
func (s Scale) Sizes() map[string]int64 {
	volume := cmp.Or(s.Volume, math.MaxInt64)
	data := min(cmp.Or(s.MaxMemory, math.MaxInt64), volume/4)
	atLeast := func(mebibytes, size int64) int64 { return max(mebibytes, size/mebibyte) * mebibyte }
	// Eviction gains more from memtables than from the cache, so they get the first bytes.
	sizes := map[string]int64{
		"state.cache":        atLeast(4, data-32*mebibyte),
		"state.memtable":     atLeast(2, min(data/4, max(4*mebibyte, data/8), volume/32)),
		"limits.queue_bytes": atLeast(4, data/4),
	}
	if s.Replicated {
		return sizes
	}
	// An empty node allocates a segment, so only an announced size makes that a large one.
	sizes["wal.segment_size"] = atLeast(1, min(data/8, volume/64, max(4*mebibyte, s.MaxMemory/256)))
	sizes["wal.retain"] = atLeast(4, data/4)
	sizes["wal.memory_tail"] = atLeast(1, data/16)
	sizes["disk.reserve"] = atLeast(8, data/2)
	sizes["checkpoints.bytes"] = atLeast(4, data/2)
	return sizes
}

// VolumeNeeded returns the disk space for the data at its limit, with compactions and saves.
func (s Scale) VolumeNeeded() int64 { return 64*mebibyte + 6*min(s.MaxMemory, 1<<50) }
