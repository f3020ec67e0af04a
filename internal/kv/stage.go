package kv

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"repld/internal/kv/layout"
)

// staging holds the newest effects: they are visible, and not in Pebble yet. An operation costs Pebble a search through a memtable of some hundred thousand rows, several microseconds when other work has
// emptied the processor's caches since the last one. So clients are answered once their effects are here, and Pebble gets thousands of operations at a time, in the order of their keys, the newest one of each
// row only, on a goroutine that nobody waits for.
//
//	Apply ─> fills ──(full)──> drains ─> Pebble          a point read looks into fills, then drains, then Pebble
//
// Whoever reads Pebble in another way (ranges, snapshots, checkpoints) calls Store.settle first.
type staging struct {
	seed       maphash.Seed
	operations int         // that a stage holds
	bytes      int         // that a stage holds
	some       atomic.Bool // false: all that is visible is in Pebble

	mu struct {
		sync.RWMutex // held for moments
		fills        *stage
		drains       *stage // nil: none
	}

	// Of who holds Store.apply.
	drained chan struct{} // closed when the stage that drains last is in Pebble; nil: there was none
	turns   uint64        // stages that have begun to drain
	spare   *stage        // nil until the first one drains
}

const (
	stageOperations = 16384
	stageBytes      = 2 << 20
	// stageLeast is about what an operation takes at least.
	stageLeast = 16
)

// stage is a batch of Pebble in the making, and where in it the newest operation of each row stands.
type stage struct {
	buf   []byte // operations in LSN order, behind room for the batch's header
	index []uint64
	after gathered // the state after them; of who holds Store.apply
	rows  *rowTree // those of collections, in order; nil: there are none
}

func newStaging(bytes int) *staging {
	g := &staging{seed: maphash.MakeSeed(), bytes: min(bytes, stageBytes)}
	g.operations = min(g.bytes/stageLeast, stageOperations)
	g.mu.fills = newStage(g.operations)
	return g
}

func newStage(operations int) *stage {
	slots := 2
	for slots < 2*operations {
		slots *= 2
	}
	return &stage{buf: make([]byte, layout.BatchHeader), index: make([]uint64, slots)}
}

// takes reports whether a stage is the place for ops: not if they are so many that they are a good batch by themselves, or what only Pebble understands.
func (g *staging) takes(ops []byte, after *gathered) bool {
	return len(ops) <= g.bytes && int(after.n) <= g.operations && !after.clears && len(after.marks) == 0
}

// full reports whether ops do not fit into the stage that fills any more.
func (g *staging) full(ops []byte, n uint32) bool {
	st := g.mu.fills
	return len(st.buf)+len(ops) > layout.BatchHeader+g.bytes || int(st.after.n+n) > g.operations
}

// add makes ops visible.
func (g *staging) add(ops []byte, after *gathered) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.some.Store(true)
	st := g.mu.fills
	at := len(st.buf)
	st.buf = append(st.buf, ops...)
	for rest := st.buf[at:]; len(rest) > 0; {
		op, next, _ := layout.NextOperation(rest) // checked by gather
		if op.Kind == layout.KindRangeDelete {    // of a collection: nobody can name its rows
			rest = next
			continue
		}
		hash := maphash.Bytes(g.seed, op.Key)
		*st.slot(hash, op.Key) = hash>>32<<32 | uint64(len(st.buf)-len(rest))
		if c := layout.Row(op.Key[0]); c == layout.RowCollection || c == layout.RowGarbage || c == layout.RowScript {
			st.order(op)
		}
		rest = next
	}
	n := st.after.n + after.n
	counts, nexts := st.after.counts|after.counts, st.after.nexts || after.nexts
	st.after = *after
	st.after.n, st.after.counts, st.after.nexts = n, counts, nexts
}

// order notes a row of a collection for scans. They outlive the stage, so it is copied.
func (st *stage) order(op layout.Operation) {
	if st.rows == nil {
		st.rows = newRowTree()
	}
	b := append(append(make([]byte, 0, len(op.Key)+len(op.Value)), op.Key...), op.Value...)
	n := len(op.Key)
	st.rows.ReplaceOrInsert(b[:n:n], rowValue{value: b[n:], deleted: op.Kind == layout.KindDelete})
}

// trees are the rows of collections that may not be in Pebble yet, the newest first. They stay as they are.
func (g *staging) trees() []*rowTree {
	if !g.some.Load() {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	var trees []*rowTree
	for _, st := range [...]*stage{g.mu.fills, g.mu.drains} {
		if st != nil && st.rows != nil {
			trees = append(trees, st.rows.Clone())
		}
	}
	return trees
}

// slot is where the row stands in the index, or would: the upper half of its hash, and the offset of its newest operation in buf. Open addressing, linear probing.
func (st *stage) slot(hash uint64, row []byte) *uint64 {
	mask := uint64(len(st.index) - 1)
	for i := hash & mask; ; i = (i + 1) & mask {
		w := &st.index[i]
		if *w == 0 || *w>>32 == hash>>32 && string(st.at(*w).Key) == string(row) {
			return w
		}
	}
}

func (st *stage) at(slot uint64) layout.Operation {
	op, _, _ := layout.NextOperation(st.buf[uint32(slot):])
	return op
}

// get appends what the row holds to buf. known is false when Pebble has to be asked.
func (g *staging) get(row, buf []byte) (value []byte, present, known bool) {
	if !g.some.Load() {
		return buf, false, false
	}
	hash := maphash.Bytes(g.seed, row)
	g.mu.RLock()
	defer g.mu.RUnlock()
	for _, st := range [...]*stage{g.mu.fills, g.mu.drains} {
		if st == nil {
			continue
		}
		if slot := *st.slot(hash, row); slot != 0 {
			op := st.at(slot)
			return append(buf, op.Value...), op.Kind == layout.KindSet, true
		}
	}
	return buf, false, false
}

// turnOver has another stage fill from now on; what filled until now is returned, to be drained. No other one drains.
func (g *staging) turnOver() *stage {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.spare == nil {
		g.spare = newStage(g.operations)
	}
	g.mu.drains, g.mu.fills = g.mu.fills, g.spare
	g.spare = g.mu.drains
	g.drained = make(chan struct{})
	g.turns++
	return g.mu.drains
}

// draining reports whether a stage is on its way into Pebble.
func (g *staging) draining() bool {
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

// empty forgets the stage that drained: Pebble has it. buf is memory for its next operations.
func (g *staging) empty(buf []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	st := g.mu.drains
	g.mu.drains = nil
	st.buf = append(buf[:0], make([]byte, layout.BatchHeader)...)
	clear(st.index)
	st.after, st.rows = gathered{}, nil
	g.some.Store(len(g.mu.fills.buf) > layout.BatchHeader)
	close(g.drained)
}
