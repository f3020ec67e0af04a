package hyperloglog

import (
	"hash/maphash"
	"sync/atomic"
)

// counts caches the estimates of recently counted values. Redis keeps them in the value, which
// would make PFCOUNT a write. An entry is found by a seeded hash of the whole value, so no change
// has to invalidate it. It is safe for concurrent use.
type counts struct {
	seed    maphash.Seed
	entries [4096]atomic.Pointer[cachedCount]
}

type cachedCount struct {
	hash  uint64
	count int64
}

func newCounts() *counts { return &counts{seed: maphash.MakeSeed()} }

// of returns the estimate of an encoded HyperLogLog, or the error of [Sketch.Decode].
func (c *counts) of(value []byte) (int64, error) {
	hash := maphash.Bytes(c.seed, value)
	slot := &c.entries[hash%uint64(len(c.entries))]
	if e := slot.Load(); e != nil && e.hash == hash {
		return e.count, nil
	}
	var s Sketch
	if err := s.Decode(value); err != nil {
		return 0, err
	}
	count := s.Count()
	slot.Store(&cachedCount{hash, count})
	return count, nil
}
