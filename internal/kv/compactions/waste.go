package compactions

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/striped"
)

// The costs that are compared, as measured for rows of 200 bytes.
const (
	skipTime    = 100 * time.Nanosecond // to step over a deleted row
	searchTime  = 2 * time.Microsecond  // for a point read to search one sublevel
	rewriteTime = 25 * time.Nanosecond  // for a compaction to rewrite one byte
	// minCompactionTime is the cost of the smallest flush and compaction.
	minCompactionTime = 50 * time.Millisecond

	// RangeReadCost is the cost of a range read per sublevel, relative to a point read. It is
	// higher because a range read cannot use Bloom filters to skip tables.
	RangeReadCost = 3
	// MinSkippedRows is the least number of rows that a scan must skip to be recorded.
	MinSkippedRows = 64
)

// A range is compacted for its space if it has minDeadBytes, and these are a large enough part of
// what is rewritten. While the store is written, Pebble's own compactions will soon do the same.
const (
	minDeadBytes = 4 << 20
	idleDivisor  = 10
	busyDivisor  = 2
	busyBytes    = 4 << 20 // written between two rounds
)

const (
	idleSublevels   = Sublevels / 2
	maxAreas        = 1024
	maxRangeDeletes = 1024
	maxCandidates   = 16
)

// Range is the keys in [From, To).
type Range struct{ From, To []byte }

// Everything contains the keys of all rows.
var Everything = Range{[]byte{0}, []byte{0xff}}

func (r Range) overlaps(o Range) bool {
	return bytes.Compare(r.From, o.To) < 0 && bytes.Compare(o.From, r.To) < 0
}

// Union returns the smallest range that contains both.
func (r Range) Union(o Range) Range {
	if bytes.Compare(o.From, r.From) < 0 {
		r.From = o.From
	}
	if bytes.Compare(o.To, r.To) > 0 {
		r.To = o.To
	}
	return r
}

// Table describes one of Pebble's tables.
type Table struct {
	Range
	Number            uint64            // of its file
	Properties        map[string]string // that collectors have added
	Level             int
	Bottom            bool // it is in the last level
	HasDeadRows       bool // it has tombstones, or old versions that a snapshot has needed
	Bytes             int64
	Rows              int64 // including the tombstones
	Tombstones        int64
	RangeDeletedBytes int64 // in lower levels
	PointDeletedBytes int64 // likewise, by a [Sample] of the tombstones; 0 if unknown
}

// Waste records what deleted rows and sublevels cost. Its Record methods are cheap, and safe for
// concurrent use. The zero value is ready.
type Waste struct {
	reads    striped.Counter // since the last round, in point reads
	written  atomic.Int64    // bytes since the last round
	upToDate atomic.Bool     // only reads have happened since the last round

	mu struct {
		sync.Mutex
		skipped      map[string]*skippedRange // by area
		rangeDeletes []Range
		deletes      int64  // point deletions since the last flush
		deleted      Sample // of those
	}

	// The following fields belong to the goroutine that runs the rounds.
	sublevels    int           // in the last round
	searched     time.Duration // lost to them
	rangeDeleted int64         // bytes in deleted ranges that were too small to compact singly
}

type skippedRange struct {
	Range
	lost time.Duration
}

// RecordRead records a read of Pebble with the given cost per sublevel.
func (w *Waste) RecordRead(cost int64) { w.reads.Add(uint64(cost)) }

// RecordWrite records a commit of the given size.
func (w *Waste) RecordWrite(bytes int) { w.written.Add(int64(bytes)) }

// RecordDeletes records point deletions.
func (w *Waste) RecordDeletes(rows iter.Seq[[]byte]) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for row := range rows {
		w.mu.deletes++
		w.mu.deleted.Add(row)
	}
	w.upToDate.Store(false)
}

// RecordFlush records that the deletions so far are in tables, where they are counted.
func (w *Waste) RecordFlush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.deletes, w.mu.deleted = 0, Sample{}
}

// RecordTables records that the tables have changed.
func (w *Waste) RecordTables() { w.upToDate.Store(false) }

// RecordRangeDelete records a range deletion. It keeps the memory of r.
func (w *Waste) RecordRangeDelete(r Range) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.rangeDeletes) < maxRangeDeletes { // the statistics of the tables show the others
		w.mu.rangeDeletes = append(w.mu.rangeDeletes, r)
	}
	w.upToDate.Store(false)
}

// RecordSkipped records that a scan of r has skipped n rows. The scans of one area add up.
func (w *Waste) RecordSkipped(area []byte, r Range, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.mu.skipped[string(area)]
	if s == nil {
		if w.mu.skipped == nil || len(w.mu.skipped) == maxAreas {
			w.mu.skipped = map[string]*skippedRange{}
		}
		s = new(skippedRange)
		w.mu.skipped[string(area)] = s
	}
	if s.To == nil || bytes.Compare(r.From, s.From) < 0 {
		s.From = bytes.Clone(r.From)
	}
	if bytes.Compare(r.To, s.To) > 0 {
		s.To = bytes.Clone(r.To)
	}
	s.lost += time.Duration(n) * skipTime
	w.upToDate.Store(false)
}

// Round is a series of flushes and compactions.
type Round struct {
	w       *Waste
	sizes   Sizes
	divisor int64
	deleted []candidate // by range deletions
	left    int         // steps, so that tombstones which a snapshot keeps cannot prolong the round
}

// candidate is a range with the costs that its compaction would end.
type candidate struct {
	Range
	deadBytes int64
	lost      time.Duration
	reason    string
}

// Step is what a Round does next. The zero value ends the round.
type Step struct {
	Flush   bool
	Compact Range
	Reason  string
	Bytes   int64 // that the compaction rewrites
}

// Sizes estimates the bytes that the tables hold.
type Sizes struct {
	Range   func(Range) int64
	MeanRow func(rows [][]byte) int64
}

// BeginRound returns false if there cannot be anything to do. Only one round runs at a time.
func (w *Waste) BeginRound(sublevels int, sizes Sizes) (*Round, bool) {
	if sublevels < w.sublevels {
		w.searched = 0
	}
	reads := int64(w.reads.Reset())
	w.sublevels, w.searched = sublevels, w.searched+time.Duration(reads*int64(max(sublevels-1, 0)))*searchTime
	r := &Round{w: w, sizes: sizes, divisor: idleDivisor, left: 4 * maxCandidates}
	busy := w.written.Swap(0) >= busyBytes
	if busy {
		r.divisor = busyDivisor
	}
	// The first idle round after a busy one has a lower threshold.
	if w.upToDate.Swap(!busy) && (reads == 0 || w.searched < minCompactionTime) {
		return nil, false
	}
	w.mu.Lock()
	deleted := w.mu.rangeDeletes
	w.mu.rangeDeletes = nil
	w.mu.Unlock()
	for _, d := range deleted {
		r.deleted = append(r.deleted, candidate{Range: d, deadBytes: sizes.Range(d), reason: "deleted range"})
	}
	return r, true
}

// Next returns the next step, given the current tables.
func (r *Round) Next(tables []Table) Step {
	w := r.w
	if r.left--; r.left < 0 {
		w.RecordTables()
		return Step{}
	}
	all := sum(tables, Everything)
	for len(r.deleted) > 0 {
		c := r.deleted[0]
		r.deleted = r.deleted[1:]
		if step, ok := r.judge(c, tables); ok {
			return step
		}
		w.rangeDeleted = min(w.rangeDeleted+c.deadBytes, all.Bytes)
	}
	for _, c := range []candidate{
		{Range: Everything, deadBytes: w.rangeDeleted, reason: "deleted ranges"},
		{Range: levelZero(tables), lost: w.searched, reason: "sublevels"},
	} {
		if step, ok := r.judge(c, tables); ok {
			w.rangeDeleted, w.searched = w.rangeDeleted-c.deadBytes, 0
			return step
		}
	}
	if step, ok := r.judgeSkipped(tables); ok {
		return step
	}
	for _, t := range mostDeleting(tables) {
		if step, ok := r.judge(candidate{Range: t.Range, deadBytes: sum(tables, t.Range).deadBytes(), reason: "deleted rows"}, tables); ok {
			return step
		}
	}
	if step, ok := r.judgeIdleSublevels(tables); ok {
		return step
	}
	// Only a flush shows where the recent deletions are. Under writes, one comes soon.
	if r.divisor == idleDivisor && r.unflushedDeadBytes(all) >= max(minDeadBytes, all.Bytes/(4*idleDivisor)) {
		w.RecordFlush()
		return Step{Flush: true}
	}
	return Step{}
}

// unflushedDeadBytes estimates what the deletions since the last flush free of all tables.
func (r *Round) unflushedDeadBytes(all Table) int64 {
	r.w.mu.Lock()
	deletes, sample := r.w.mu.deletes, slices.Clone(r.w.mu.deleted.Keys)
	r.w.mu.Unlock()
	before := Table{Bytes: all.Bytes, Rows: all.Rows, Tombstones: all.Tombstones}
	after := Table{Bytes: all.Bytes, Rows: all.Rows + deletes, Tombstones: all.Tombstones + deletes}
	return max(after.deadBytes()-before.deadBytes(), deletes*r.sizes.MeanRow(sample))
}

// judgeIdleSublevels returns the compaction of a piece of L0 that a load has left deep. It does not
// wait for scans to pay for it, because no writes compete with it.
func (r *Round) judgeIdleSublevels(tables []Table) (Step, bool) {
	if r.divisor != idleDivisor || r.w.written.Load() >= busyBytes {
		return Step{}, false
	}
	top := slices.DeleteFunc(slices.Clone(tables), func(t Table) bool { return t.Level > 0 })
	for _, t := range top {
		firstKey := Range{t.From, append(bytes.Clone(t.From), 0)}
		piece, depth := t.Range, 0
		for _, other := range top {
			if other.overlaps(firstKey) {
				piece, depth = piece.Union(other.Range), depth+1
			}
		}
		moved := sum(top, piece).Bytes
		if depth < idleSublevels || moved < minDeadBytes {
			continue
		}
		if size := rewrittenBytes(tables, piece); moved >= size/idleDivisor {
			return Step{Compact: piece, Reason: "idle sublevels", Bytes: size}, true
		}
	}
	return Step{}, false
}

func (r *Round) judgeSkipped(tables []Table) (Step, bool) {
	w := r.w
	w.mu.Lock()
	area, worst := "", skippedRange{}
	for name, s := range w.mu.skipped {
		if s.lost > worst.lost {
			area, worst = name, *s
		}
	}
	w.mu.Unlock()
	step, ok := r.judge(candidate{Range: worst.Range, lost: worst.lost, reason: "skipped rows"}, tables)
	if ok {
		w.mu.Lock()
		delete(w.mu.skipped, area)
		w.mu.Unlock()
	}
	return step, ok
}

// judge returns the compaction of a candidate, and whether it pays.
func (r *Round) judge(c candidate, tables []Table) (Step, bool) {
	if c.To == nil || c.deadBytes < minDeadBytes && c.lost < minCompactionTime {
		return Step{}, false
	}
	size := rewrittenBytes(tables, c.Range)
	pays := c.deadBytes >= max(minDeadBytes, size/r.divisor) || c.lost >= minCompactionTime+time.Duration(size)*rewriteTime
	return Step{Compact: c.Range, Reason: c.reason, Bytes: size}, pays
}

// sum adds up the tables that overlap a range.
func sum(tables []Table, r Range) (total Table) {
	for _, t := range tables {
		if t.overlaps(r) {
			total.Bytes += t.Bytes
			total.Rows += t.Rows
			total.Tombstones += t.Tombstones
			total.RangeDeletedBytes += t.RangeDeletedBytes
			total.PointDeletedBytes += t.PointDeletedBytes
		}
	}
	return total
}

// deadBytes estimates the bytes that the tombstones among the rows delete. Each counts as at least
// a row of the mean size, because it takes space too, and slows down scans.
func (t Table) deadBytes() int64 {
	share := float64(t.Tombstones) / float64(max(t.Rows-t.Tombstones, 1))
	return min(t.Bytes, max(int64(share*float64(t.Bytes)), t.PointDeletedBytes)+t.RangeDeletedBytes)
}

// mostDeleting returns the tables that delete the most in the tables below them.
func mostDeleting(tables []Table) []Table {
	all := sum(tables, Everything)
	rowBytes := all.Bytes / max(all.Rows, 1)
	weight := func(t Table) int64 {
		return max(t.Tombstones*max(rowBytes, 1), t.PointDeletedBytes) + t.RangeDeletedBytes
	}
	list := slices.DeleteFunc(slices.Clone(tables), func(t Table) bool { return t.Bottom || weight(t) == 0 })
	slices.SortFunc(list, func(a, b Table) int { return cmp.Compare(weight(b), weight(a)) })
	return list[:min(len(list), maxCandidates)]
}

// levelZero returns the range of L0, whose bounds are nil if it is empty.
func levelZero(tables []Table) (r Range) {
	for _, t := range tables {
		switch {
		case t.Level != 0:
		case r.To == nil:
			r = t.Range
		default:
			r = r.Union(t.Range)
		}
	}
	return r
}

// rewrittenBytes estimates the cost of compacting a range. A table of L0 can only move down
// together with all that overlap it, and with what lies below them in the next level.
func rewrittenBytes(tables []Table, r Range) (size int64) {
	wide, base := r, baseLevel(tables)
	for grown := true; grown; {
		grown = false
		for _, t := range tables {
			if u := wide.Union(t.Range); t.Level == 0 && t.overlaps(wide) && !(bytes.Equal(u.From, wide.From) && bytes.Equal(u.To, wide.To)) {
				wide, grown = u, true
			}
		}
	}
	for _, t := range tables {
		if t.Level <= base && t.overlaps(wide) || t.overlaps(r) {
			size += t.Bytes
		}
	}
	return size
}
