package wal

import "sort"

// tailCache keeps the newest frames in memory, within a size limit, for readers near the end of the
// log. It always holds every frame that is published but not yet synced, so readers never look for
// those in a file. Log.mu guards it.
type tailCache struct {
	limit  int64
	cost   int64
	frames []*Frame // the cached frames are frames[head:]
	head   int
}

// push adds the newest frame.
func (t *tailCache) push(f *Frame) {
	t.frames = append(t.frames, f)
	t.cost += f.memoryBytes()
}

// trim evicts the oldest frames until the cache is within its limit, but never the newest frame.
// All frames must have been synced.
func (t *tailCache) trim() {
	for t.cost > t.limit && len(t.frames)-t.head > 1 {
		t.cost -= t.frames[t.head].memoryBytes()
		t.frames[t.head] = nil
		t.head++
	}
	if t.head > 64 && t.head > len(t.frames)/2 {
		n := copy(t.frames, t.frames[t.head:])
		clear(t.frames[n:])
		t.frames, t.head = t.frames[:n], 0
	}
}

// evictOversized is like trim, but also evicts the newest frame if that alone exceeds the limit. It
// returns that frame's size, or 0.
func (t *tailCache) evictOversized() (bytes int64) {
	t.trim()
	if t.cost <= t.limit || len(t.frames) == t.head {
		return 0
	}
	bytes = t.cost
	clear(t.frames)
	t.frames, t.head, t.cost = t.frames[:0], 0, 0
	return bytes
}

// frameAt returns the frame that contains lsn, or nil if it is not cached.
func (t *tailCache) frameAt(lsn LSN) *Frame {
	live := t.frames[t.head:]
	if len(live) == 0 || lsn < live[0].First || lsn > live[len(live)-1].Last() {
		return nil
	}
	return live[sort.Search(len(live), func(i int) bool { return live[i].Last() >= lsn })]
}

// nextEpochBoundary returns the start of the first epoch after at.Epoch, if the cached frames are
// enough to determine it.
func (t *tailCache) nextEpochBoundary(at Position) (EpochBoundary, bool) {
	live := t.frames[t.head:]
	i := sort.Search(len(live), func(i int) bool { return live[i].Epoch > at.Epoch })
	if i > 0 {
		at = live[i-1].End()
	}
	if i == len(live) || live[i].First != at.LSN+1 {
		return EpochBoundary{}, false
	}
	return EpochBoundary{After: at, First: live[i].End()}, true
}

// truncate drops all frames after lsn.
func (t *tailCache) truncate(lsn LSN) {
	n := len(t.frames)
	for n > t.head && t.frames[n-1].Last() > lsn {
		n--
		t.cost -= t.frames[n].memoryBytes()
		t.frames[n] = nil
	}
	t.frames = t.frames[:n]
}
