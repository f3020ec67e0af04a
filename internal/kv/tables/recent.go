package tables

import (
	"bytes"
	"math"
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"repld/internal/kv/layout"
	"repld/wal"
)

const (
	// A filter has one word for every memTableBytesPerWord of a memtable, and is full at
	// rowsPerWord. About one row in 3,000 is then a false positive.
	memTableBytesPerWord = 512
	rowsPerWord          = 2
	bitsPerRow           = 6
	// More than maxRecentRanges deleted ranges are joined into one.
	maxRecentRanges = 16
	// committing stands for the LSN of a commit that Pebble may not show yet.
	committing = wal.LSN(math.MaxUint64)
)

// recentWrites is a Bloom filter of the rows that consecutive commits have set or deleted, and a
// list of the ranges that they have deleted.
type recentWrites struct {
	words  []atomic.Uint64
	ranges atomic.Pointer[[]keyRange]

	// The following fields are protected by Reader.mu.
	room        int // for more rows
	first, last wal.LSN
}

// keyRange is the keys in [from, to).
type keyRange struct{ from, to []byte }

func (r keyRange) contains(key []byte) bool {
	return bytes.Compare(r.from, key) <= 0 && bytes.Compare(key, r.to) < 0
}

func rowMask(hash uint64) (mask uint64) {
	for i := range bitsPerRow {
		mask |= 1 << (hash >> (6 * i) % 64)
	}
	return mask
}

func (w *recentWrites) word(hash uint64) *atomic.Uint64 {
	at, _ := bits.Mul64(hash, uint64(len(w.words)))
	return &w.words[at]
}

func (w *recentWrites) deletedRanges() []keyRange {
	if ranges := w.ranges.Load(); ranges != nil {
		return *ranges
	}
	return nil
}

// wroteRecently has false positives, but no false negatives.
func wroteRecently(recent []*recentWrites, row []byte) bool {
	hash := xxhash.Sum64(row)
	mask := rowMask(hash)
	for _, w := range recent {
		if w.word(hash).Load()&mask == mask {
			return true
		}
		for _, r := range w.deletedRanges() {
			if r.contains(row) {
				return true
			}
		}
	}
	return false
}

func (w *recentWrites) addRow(row []byte) {
	hash := xxhash.Sum64(row)
	word, mask := w.word(hash), rowMask(hash)
	if word.Load()&mask != mask {
		word.Or(mask)
		w.room--
	}
}

func (w *recentWrites) addRange(r keyRange) {
	ranges := append(slices.Clone(w.deletedRanges()), r)
	if len(ranges) > maxRecentRanges {
		low := slices.MinFunc(ranges, func(a, b keyRange) int { return bytes.Compare(a.from, b.from) })
		high := slices.MaxFunc(ranges, func(a, b keyRange) int { return bytes.Compare(a.to, b.to) })
		ranges = []keyRange{{low.from, high.to}}
	}
	w.ranges.Store(&ranges)
}

// BeginCommit must be called before Pebble receives ops, the valid operations of a batch that ends
// at the given LSN. The caller calls end when Pebble has returned.
func (r *Reader) BeginCommit(ops []byte, lsn wal.LSN) (end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.openFilterLocked(lsn)
	w.last = committing
	for len(ops) > 0 {
		op, rest, _ := layout.NextOperation(ops)
		if op.Kind == layout.KindRangeDelete {
			w.addRange(keyRange{bytes.Clone(op.Key), bytes.Clone(op.Value)})
		} else {
			w.addRow(op.Key)
		}
		ops = rest
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		w.last = lsn
	}
}

// openFilterLocked returns the filter for the commit that ends at lsn.
func (r *Reader) openFilterLocked(lsn wal.LSN) *recentWrites {
	v := r.current.Load()
	if n := len(v.recent); n > 0 && v.recent[n-1].room > 0 {
		return v.recent[n-1]
	}
	words := int(r.o.Pebble.MemTableSize / memTableBytesPerWord)
	w := &recentWrites{words: make([]atomic.Uint64, words), room: words * rowsPerWord, first: lsn}
	r.current.Store(&version{spans: v.spans, recent: append(slices.Clip(v.recent), w)})
	return w
}

// publish replaces the tables with ones that contain all commits up to flushed.
func (r *Reader) publish(s *spans, flushed wal.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := &version{spans: s}
	for _, w := range r.current.Load().recent {
		if w.first <= flushed {
			w.room = 0 // so that the next flush removes it
		}
		if w.last > flushed {
			next.recent = append(next.recent, w)
		}
	}
	r.current.Store(next)
}
