package lua

import (
	"errors"
	"iter"
)

// Limits of the compiler. docs/reference/scripts.md lists these and the next for users.
const (
	maxTokens       = 1 << 20
	maxSyntaxLevels = 200
	maxHeight       = 10_000 // of a function's tree; a chain such as a+b+c adds one per operator
	maxLocals       = 200
	maxLoadBytes    = 8 << 20 // of the source given to loadstring
)

// Limits of a running script.
const (
	maxStringBytes = 256 << 20
	maxTableBytes  = 512 << 20
	maxNumeral     = 64 << 10 // bytes of a string that is converted to a number
	maxResults     = 8000     // of unpack and string.byte
	maxStack       = 1 << 20  // values
	maxNested      = 200      // active calls made by native functions and metamethods
	maxMetaChain   = 100      // __index or __newindex tables
	// maxDepth bounds the Go stack of the main thread, and that of all coroutines together. It
	// limits the sum of the heights of the active functions.
	maxDepth = 150_000
)

const (
	// pollSteps is the work between two polls of the context. A step takes roughly as long as
	// executing one token or copying bytesPerStep bytes.
	pollSteps    = 4096
	bytesPerStep = 16
	// pieceLen is how many elements are copied at once. Go cannot preempt a copy, so a long one
	// would stall every goroutine that waits for the garbage collector.
	pieceLen = 64 << 10
)

// Approximate sizes in bytes, for ChargeBytes.
const (
	valueBytes  = 24
	entryBytes  = 60
	objectBytes = 96  // a table, function or tree node
	depthBytes  = 256 // Go stack per unit of depth
)

// ErrAllocation ends a run that has allocated more than Run allows.
var ErrAllocation = errors.New("not enough memory")

// AbortIfCanceled ends the run if its context is done. The script cannot catch that.
func (t *Thread) AbortIfCanceled() {
	t.steps = 0
	if err := t.ctx.Err(); err != nil {
		panic(abort{err})
	}
}

// ChargeSteps accounts for steps of work, and checks the limits when enough have accumulated.
func (t *Thread) ChargeSteps(steps int) {
	if t.steps += steps; t.steps > pollSteps {
		t.AbortIfCanceled()
	}
}

// chargeString accounts for hashing or comparing v, if it is a string.
func (t *Thread) chargeString(v Value) {
	if v.isString() {
		t.ChargeSteps(int(v.n) / bytesPerStep)
	}
}

// ChargeBytes accounts for bytes that the caller is about to allocate.
func (t *Thread) ChargeBytes(bytes int) {
	if t.allowance -= int64(bytes); t.allowance < 0 {
		panic(abort{ErrAllocation})
	}
	t.unreported += bytes
	if t.unreported >= largeAllocation && t.onLargeAllocation != nil {
		t.onLargeAllocation(t.unreported)
		t.unreported = 0
	}
	t.ChargeSteps(bytes / bytesPerStep)
}

const largeAllocation = 1 << 20

// OnLargeAllocation has f called with the bytes allocated since its last call, before the
// allocation with which they reach 1 MiB. If f ends the context of the run, a large allocation does
// not happen.
func (t *Thread) OnLargeAllocation(f func(bytes int)) { t.onLargeAllocation = f }

// ChargeStack accounts for the Go stack of the active Lua functions, and of a native function that
// has recursed by a number of levels. A goroutine keeps its stack when calls return, so a coroutine
// counts with its greatest depth until it ends.
func (t *Thread) ChargeStack(levels int) {
	more := t.depth + levels - t.reserved
	if more <= 0 {
		return
	}
	if t.reserved+more > maxDepth || t.co != nil && t.coroutineDepth+more > maxDepth {
		panic(t.runtimeError("stack overflow"))
	}
	t.ChargeBytes(more * depthBytes)
	t.reserved += more
	if t.co != nil {
		t.coroutineDepth += more
	}
}

// ChargedSegments splits s into pieces that are quick to process, and charges for each.
func (t *Thread) ChargedSegments(s string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for at := 0; at < len(s); at += pieceLen {
			piece := s[at:min(at+pieceLen, len(s))]
			t.ChargeSteps(len(piece))
			if !yield(piece) {
				return
			}
		}
	}
}

// copyInterruptibly is an interruptible copy. dst must be at least as long as src.
func copyInterruptibly[T any](t *Thread, dst, src []T) {
	for len(src) > pieceLen {
		copy(dst, src[:pieceLen])
		dst, src = dst[pieceLen:], src[pieceLen:]
		t.AbortIfCanceled()
	}
	copy(dst, src)
}
