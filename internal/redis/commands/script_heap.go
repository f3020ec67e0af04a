package commands

import "sync/atomic"

// scriptHeap estimates the memory that a running script holds. The interpreter knows only what it
// has allocated, and Go only what the whole process holds. Each is an upper bound.
type scriptHeap struct {
	allocated atomic.Int64 // by the interpreter and for commands, including garbage
	replies   atomic.Int64 // the part of allocated that holds replies, whose size is exact
	granted   int64        // see Call.Granted

	// Guarded by Scripts.mu.
	live, baseLive int64 // the latest and the smallest live heap; 0 before the first estimate
	baseCharged    int64 // at the first estimate
	peakCharged    int64 // since live has changed
	explained      int64 // the growth of live that is charged to other parts of the budget
}

const (
	// allocationMargin multiplies the allocated bytes, because their sizes are approximate.
	allocationMargin = 4
	// commandOverhead is what a command may retain besides its arguments, as PUBLISH does.
	commandOverhead = 128
)

// addCommand counts a command that the script has called.
func (h *scriptHeap) addCommand(args [][]byte, reply []byte) {
	h.replies.Add(int64(len(reply)))
	n := commandOverhead
	for _, a := range args {
		n += len(a)
	}
	h.allocated.Add(int64(n))
}

// estimate returns the script's bytes, given the live heap after the last garbage collection, and
// the working memory that is now charged for anything but scripts.
func (h *scriptHeap) estimate(live, charged int64) int64 {
	if h.live == 0 {
		h.baseLive = live
		h.baseCharged = charged - h.granted
	}
	h.peakCharged = max(h.peakCharged, charged)
	if live != h.live {
		h.live = live
		h.baseLive = min(h.baseLive, live)
		h.explained = max(h.peakCharged-h.baseCharged, 0)
		h.peakCharged = charged
	}
	// The charge of a record includes copies that are made only after the script has ended.
	grown := max(live-h.baseLive-max(h.explained, charged-h.baseCharged), 0)
	exact := h.replies.Load()
	return min(grown, exact+allocationMargin*max(h.allocated.Load()-exact, 0))
}
