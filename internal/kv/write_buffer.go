package kv

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"repld/internal/kv/layout"
)

// writeBuffer holds the latest effects, which are visible but not yet in Pebble.
//
// Each operation costs Pebble a search in a memtable of several hundred thousand rows, which takes
// microseconds with cold CPU caches. Clients therefore get their reply as soon as their effects are
// buffered. A background goroutine passes thousands of operations at a time to Pebble, sorted by
// key and with only the latest one for each row.
//
// The buffer has two stages. One fills while the other drains:
//
//	Apply ─> fills ──(full)──> drains ─> Pebble
//
// A point read checks them in that order. Any other read of Pebble (range scan, snapshot,
// checkpoint) must call Store.drainBuffer first.
type writeBuffer struct {
	seed     maphash.Seed
	maxOps   int          // capacity of a stage in operations
	maxBytes int          // capacity of a stage in bytes
	nonEmpty atomic.Bool  // false if all visible effects are in Pebble
	skipped  atomic.Int64 // deleted rows that scans have skipped since the last rotation

	largeApply atomic.Bool // a drain may have to wait for a large record

	mu struct {
		sync.RWMutex // held only briefly
		fills        *stage
		drains       *stage // nil if no stage is draining
		scanned      bool   // rowSnapshots has been called; on most standbys it never is
	}

	// The following fields are protected by Store.apply.
	drained   chan struct{} // closed when the latest drain completes; nil before the first
	rotations uint64        // number of drains started
	spare     *stage        // nil until the first drain
}

const (
	stageOperations = 16384
	stageBytes      = 2 << 20
	// minOpBytes is the approximate minimum size of an operation.
	minOpBytes = 16
	// maxUnsortedBytes limits the operations that a scan must first add to the tree.
	maxUnsortedBytes = 32 << 10
)

// stage is one half of the write buffer: a Pebble batch under construction, and an index of the
// latest operation on each row.
type stage struct {
	buf    []byte // space for the batch header, then operations in LSN order
	index  []uint64
	after  applyBatch  // the state after the operations; protected by Store.apply
	rows   rowTree     // collection rows in key order; nil if there are none
	sorted int         // length of the part of buf that rows reflects
	swept  map[ID]bool // the collections that it deletes as a range
}

func newWriteBuffer(bytes int) *writeBuffer {
	g := &writeBuffer{seed: maphash.MakeSeed(), maxBytes: min(bytes, stageBytes)}
	g.maxOps = min(g.maxBytes/minOpBytes, stageOperations)
	g.mu.fills = newStage(g.maxOps)
	return g
}

func newStage(operations int) *stage {
	slots := 2
	for slots < 2*operations {
		slots *= 2
	}
	return &stage{
		buf:   make([]byte, layout.BatchHeader),
		index: make([]uint64, slots),
		swept: map[ID]bool{},
	}
}

// shouldBuffer reports whether ops should be buffered. They go directly to Pebble if they are a
// large batch already, or include a Clear or a mark.
func (g *writeBuffer) shouldBuffer(ops []byte, after *applyBatch) bool {
	return len(ops) <= g.maxBytes && int(after.n) <= g.maxOps && !after.clears && len(after.marks) == 0
}

// full reports whether the filling stage has too little space for ops.
func (g *writeBuffer) full(ops []byte, n uint32) bool {
	st := g.mu.fills
	return len(st.buf)+len(ops) > layout.BatchHeader+g.maxBytes || int(st.after.n+n) > g.maxOps
}

// add makes ops visible.
func (g *writeBuffer) add(ops []byte, after *applyBatch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.nonEmpty.Store(true)
	st := g.mu.fills
	n := st.after.n
	for len(ops) > 0 {
		op, rest, _ := layout.NextOperation(ops) // validated by addToBatch
		if g.put(st, op, ops[:len(ops)-len(rest)]) {
			n++
		}
		ops = rest
	}
	for _, id := range after.swept {
		st.swept[id] = true
	}
	if g.mu.scanned && len(st.buf)-st.sorted > maxUnsortedBytes {
		g.updateTree(st)
	}
	counts, nexts := st.after.counts|after.counts, st.after.nextChanged || after.nextChanged
	st.after = *after
	st.after.n, st.after.counts, st.after.nextChanged = n, counts, nexts
}

// put adds op, which is encoded as given, and reports whether the stage has grown. A result of the
// same size is overwritten in place: each forwarded write has one, in a slot that is soon reused.
func (g *writeBuffer) put(st *stage, op layout.Operation, encoded []byte) (grown bool) {
	if op.Kind != layout.KindRangeDelete { // that deletes a collection which is already unreachable
		hash := maphash.Bytes(g.seed, op.Key)
		slot := st.findSlot(hash, op.Key)
		if *slot != 0 && layout.RowClass(op.Key[0]) == layout.RowResult {
			if old := st.operationAt(*slot); old.Kind == op.Kind && len(old.Value) == len(op.Value) {
				copy(old.Value, op.Value)
				return false
			}
		}
		*slot = hash>>32<<32 | uint64(len(st.buf))
	}
	st.buf = append(st.buf, encoded...)
	return true
}

// updateTree adds the collection rows of the new operations to the stage's tree. Doing so late
// skips the rows that have been written again, such as the root of an index. The caller must hold
// g.mu.
func (g *writeBuffer) updateTree(st *stage) {
	for rest := st.buf[max(st.sorted, layout.BatchHeader):]; len(rest) > 0; {
		op, next, _ := layout.NextOperation(rest)
		if c := layout.RowClass(op.Key[0]); c == layout.RowCollection || c == layout.RowGarbage || c == layout.RowScript {
			if latest := *st.findSlot(maphash.Bytes(g.seed, op.Key), op.Key); uint32(latest) == uint32(len(st.buf)-len(rest)) {
				st.addToTree(op)
			}
		}
		rest = next
	}
	st.sorted = len(st.buf)
}

// addToTree makes a collection row visible to scans. It copies the row, because a scan can outlive
// the stage.
func (st *stage) addToTree(op layout.Operation) {
	if st.rows == nil {
		st.rows = newRowTree()
	}
	b := append(append(make([]byte, 0, len(op.Key)+len(op.Value)), op.Key...), op.Value...)
	n := len(op.Key)
	st.rows.ReplaceOrInsert(b[:n:n], rowValue{value: b[n:], deleted: op.Kind == layout.KindDelete})
}

// rowSnapshots returns immutable copies of the buffered collection rows, newest first.
func (g *writeBuffer) rowSnapshots() []rowTree {
	if !g.nonEmpty.Load() {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.scanned = true
	var trees []rowTree
	for _, st := range [...]*stage{g.mu.fills, g.mu.drains} {
		if st != nil {
			g.updateTree(st)
		}
		if st != nil && st.rows != nil {
			trees = append(trees, btreeOf(st.rows).Clone())
		}
	}
	return trees
}

// findSlot returns the index slot that holds row, or the empty slot where it belongs. A slot
// contains the upper half of the row's hash and the offset of its latest operation in buf. The
// index uses open addressing with linear probing.
func (st *stage) findSlot(hash uint64, row []byte) *uint64 {
	mask := uint64(len(st.index) - 1)
	for i := hash & mask; ; i = (i + 1) & mask {
		w := &st.index[i]
		if *w == 0 || *w>>32 == hash>>32 && string(st.operationAt(*w).Key) == string(row) {
			return w
		}
	}
}

func (st *stage) operationAt(slot uint64) layout.Operation {
	op, _, _ := layout.NextOperation(st.buf[uint32(slot):])
	return op
}

// get appends the buffered value of row to buf. If known is false, the caller must read Pebble.
func (g *writeBuffer) get(row, buf []byte) (value []byte, present, known bool) {
	if !g.nonEmpty.Load() {
		return buf, false, false
	}
	hash := maphash.Bytes(g.seed, row)
	g.mu.RLock()
	defer g.mu.RUnlock()
	for _, st := range [...]*stage{g.mu.fills, g.mu.drains} {
		if st == nil {
			continue
		}
		if slot := *st.findSlot(hash, row); slot != 0 {
			op := st.operationAt(slot)
			return append(buf, op.Value...), op.Kind == layout.KindSet, true
		}
	}
	return buf, false, false
}

// awaitsSweep reports whether row belongs to a collection whose range deletion is buffered. Its
// rows can be read until the drain, but must not be cached beyond it.
func (g *writeBuffer) awaitsSweep(row []byte) bool {
	if layout.RowClass(row[0]) != layout.RowCollection || !g.nonEmpty.Load() {
		return false
	}
	id, _, _ := layout.SplitRowKey(row)
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.mu.fills.swept[id] || (g.mu.drains != nil && g.mu.drains.swept[id])
}

// rotate switches to the other stage and returns the previous one, which the caller must drain. No
// drain may be in progress.
func (g *writeBuffer) rotate() *stage {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.spare == nil {
		g.spare = newStage(g.maxOps)
	}
	g.mu.drains, g.mu.fills = g.mu.fills, g.spare
	g.spare = g.mu.drains
	g.drained = make(chan struct{})
	g.rotations++
	g.skipped.Store(0)
	return g.mu.drains
}

// draining reports whether a stage is being written to Pebble.
func (g *writeBuffer) draining() bool {
	if g.drained == nil {
		return false
	}
	select {
	case <-g.drained:
		return false
	default:
		return true
	}
}

// finishDrain resets the draining stage once it is in Pebble. The stage reuses buf for its next
// operations.
func (g *writeBuffer) finishDrain(buf []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	st := g.mu.drains
	g.mu.drains = nil
	st.buf = append(buf[:0], make([]byte, layout.BatchHeader)...)
	clear(st.index)
	clear(st.swept)
	st.after, st.rows, st.sorted = applyBatch{}, nil, 0
	g.nonEmpty.Store(len(g.mu.fills.buf) > layout.BatchHeader)
	close(g.drained)
}
