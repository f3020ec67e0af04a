package membudget

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Part is a use of memory.
type Part uint8

// The parts from Connections on share the working memory.
const (
	ReadCaches  Part = iota // the caches outside Go's heap
	BlockCaches             // the caches within it, and memtables
	Connections             // what a connection takes even while it is idle
	Input                   // requests and queued transactions
	Output                  // replies and push messages
	Records                 // writes that are not applied yet, and values that commands copy
	Scripts
	Retained // see [Quota]
	partCount
)

// Options configure a [Budget].
type Options struct {
	// Total is the memory of the process in bytes. Required.
	Total int64
	// SetHeapLimit is called with the bytes that are left for Go's runtime, whenever they change.
	// It may be nil.
	SetHeapLimit func(bytes int64)
	// FreeMemory is called after idle consumers have released much memory. It may be nil.
	FreeMemory func()
}

// Budget is the memory of a process. It is safe for concurrent use.
type Budget struct {
	o       Options
	total   atomic.Int64 // written under mu
	pressed atomic.Bool  // written only when it changes
	pools   [quotaKindCount]quotaPool

	mu struct {
		sync.Mutex
		parts   [partCount]int64
		used    int64                 // of the working memory
		leaving int64                 // input and output of evicted accounts
		large   map[*Account]struct{} // the candidates for eviction
		turn    *Account              // may grow under pressure; nil if none does
		lent    int64                 // to small charges under pressure
		idle    idleMemory
		waiters []*waiter     // oldest first
		ticking bool          // a call of tick is due
		still   time.Duration // see [snapshot]
		stalls  stalls        // as of the last tick

		forwarding int // see [Budget.AddForwarding]

		// Reused by decideLocked.
		claims  []claim
		holders []holder

		waits, refusals, evictions uint64
	}
}

// New returns a budget of which nothing is used.
func New(o Options) *Budget {
	b := &Budget{o: o}
	b.total.Store(o.Total)
	b.mu.large = map[*Account]struct{}{}
	b.limitHeapLocked()
	return b
}

// Reserve returns the bytes of total that are kept for the program, garbage, replication and the
// kernel's buffers.
func Reserve(total int64) int64 { return 32<<20 + total/4 }

// MinWorking returns the working memory that total has however large the caches are. They take
// memory only as they fill, so an oversized cache must not stop all work.
func MinWorking(total int64) int64 { return total / 4 }

// Total returns the memory of the process in bytes.
func (b *Budget) Total() int64 {
	if b == nil {
		return math.MaxInt64
	}
	return b.total.Load()
}

// SetTotal changes the memory of the process. The caches keep their size, so the working memory and
// the reserve take the whole difference.
func (b *Budget) SetTotal(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total.Store(bytes)
	b.limitHeapLocked()
	b.updatePressureLocked()
	b.decideLocked(nil)
}

// Pressed reports whether consumers should free what they can, and not work ahead. It is cheap
// enough for every command.
func (b *Budget) Pressed() bool { return b != nil && b.pressed.Load() }

// SpareConnections returns how many more connections of the given bytes may open before the
// connections themselves take three quarters of the working memory.
func (b *Budget) SpareConnections(bytes int64) int64 {
	if b == nil {
		return math.MaxUint32
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(b.workingLocked()/4*3-b.mu.parts[Connections], 0) / bytes
}

// AddForwarding changes the number of large requests that wait for another node by delta. See
// [Need.Forwarded].
func (b *Budget) AddForwarding(delta int) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.forwarding += delta
	if b.mu.forwarding == 0 {
		b.decideLocked(nil)
	}
}

// CountRefusal counts a command or connection that was refused for lack of memory.
func (b *Budget) CountRefusal() {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.mu.refusals++
	}
}

func (b *Budget) cachesLocked() int64 { return b.mu.parts[ReadCaches] + b.mu.parts[BlockCaches] }

func (b *Budget) workingLocked() int64 {
	return max(b.Total()-Reserve(b.Total())-b.cachesLocked(), MinWorking(b.Total()))
}

func (b *Budget) markLocked(eighths int64) int64 {
	t := totals{working: b.workingLocked(), connections: b.mu.parts[Connections]}
	return t.mark(eighths)
}

// limitHeapLocked leaves half of the reserve for memory that Go's runtime does not know.
func (b *Budget) limitHeapLocked() {
	if b.o.SetHeapLimit != nil {
		b.o.SetHeapLimit(b.mu.parts[BlockCaches] + b.workingLocked() + Reserve(b.Total())/2)
	}
}

// addLocked changes what a holds of a part by n bytes.
func (b *Budget) addLocked(a *Account, p Part, n int64) {
	if a.closed || n == 0 {
		return
	}
	a.parts[p] += n
	b.mu.parts[p] += n
	if p < Connections {
		b.limitHeapLocked()
	} else {
		b.mu.used += n
	}
	switch {
	case p != Input && p != Output:
	case a.evicted.Load():
		b.mu.leaving += n
	case a.consumer != nil && a.buffers() >= minEvicted:
		b.mu.large[a] = struct{}{}
	default:
		delete(b.mu.large, a)
	}
	b.updatePressureLocked()
}

func (b *Budget) updatePressureLocked() {
	if pressed := b.mu.used > b.markLocked(pressureMark); pressed != b.pressed.Load() {
		b.pressed.Store(pressed)
	}
	b.startTicksLocked()
}
