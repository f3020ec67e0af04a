package wal

import "sort"

// memoryTail keeps the newest frames for readers that follow the log closely, within a budget. Invariant: every published frame that is not yet in a segment, because it was not synced, is here, so that
// nobody looks for it in a file. Log.mu guards it.
type memoryTail struct {
	limit  int64
	cost   int64
	frames []*Frame // from head on
	head   int
}

// push adds the newest frame.
func (t *memoryTail) push(f *Frame) {
	t.frames = append(t.frames, f)
	t.cost += f.cost()
}

// trim forgets the oldest frames beyond the budget, never the newest one. It is called when all of them were synced.
func (t *memoryTail) trim() {
	for t.cost > t.limit && len(t.frames)-t.head > 1 {
		t.cost -= t.frames[t.head].cost()
		t.frames[t.head] = nil
		t.head++
	}
	if t.head > 64 && t.head > len(t.frames)/2 {
		n := copy(t.frames, t.frames[t.head:])
		clear(t.frames[n:])
		t.frames, t.head = t.frames[:n], 0
	}
}

// shed forgets the newest frame, too, if it is beyond the budget by itself.
func (t *memoryTail) shed() (bytes int64) {
	t.trim()
	if t.cost <= t.limit || len(t.frames) == t.head {
		return 0
	}
	bytes = t.cost
	clear(t.frames)
	t.frames, t.head, t.cost = t.frames[:0], 0, 0
	return bytes
}

// holding returns the frame that contains the LSN, nil if it is not in memory.
func (t *memoryTail) holding(lsn LSN) *Frame {
	live := t.frames[t.head:]
	if len(live) == 0 || lsn < live[0].First || lsn > live[len(live)-1].Last() {
		return nil
	}
	return live[sort.Search(len(live), func(i int) bool { return live[i].Last() >= lsn })]
}

// opening returns where the epoch begins that follows that of at, if the frames in memory tell.
func (t *memoryTail) opening(at Position) (Opening, bool) {
	live := t.frames[t.head:]
	i := sort.Search(len(live), func(i int) bool { return live[i].Epoch > at.Epoch })
	if i > 0 {
		at = live[i-1].End()
	}
	if i == len(live) || live[i].First != at.LSN+1 {
		return Opening{}, false
	}
	return Opening{After: at, First: live[i].End()}, true
}

// cut forgets all frames behind lsn.
func (t *memoryTail) cut(lsn LSN) {
	n := len(t.frames)
	for n > t.head && t.frames[n-1].Last() > lsn {
		n--
		t.cost -= t.frames[n].cost()
		t.frames[n] = nil
	}
	t.frames = t.frames[:n]
}
