package striped

import "time"

// closedBit is set in each part of a closed Refs. It exceeds any real count.
const closedBit = 1 << 62

// Refs counts the references to a resource that must not be closed while it is in use. A
// sync.RWMutex would not do: the wait for users needs a timeout, and a pending close must not block
// a user that takes a second reference.
//
// Close, Wait and Reopen must not be called concurrently.
type Refs struct {
	parts    [Stripes]paddedCount
	released chan struct{} // capacity 1: a closed part has lost its last reference
}

// NewRefs returns a Refs that admits users.
func NewRefs() *Refs { return &Refs{released: make(chan struct{}, 1)} }

// Acquire takes a reference, which must be released on the same stripe. It fails after Close.
func (r *Refs) Acquire(s Stripe) bool {
	if r.parts[s].Add(1) > closedBit {
		r.Release(s)
		return false
	}
	return true
}

// Release returns a reference.
func (r *Refs) Release(s Stripe) {
	if r.parts[s].Add(^uint64(0)) == closedBit {
		select {
		case r.released <- struct{}{}:
		default:
		}
	}
}

// Close refuses new references.
func (r *Refs) Close() {
	for i := range r.parts {
		r.parts[i].Or(closedBit)
	}
}

// Wait waits after Close, for at most limit, until all references are released. It returns how many
// remain.
func (r *Refs) Wait(limit time.Duration) (users uint64) {
	late := time.NewTimer(limit)
	defer late.Stop()
	for r.count() > 0 {
		select {
		case <-r.released:
		case <-late.C:
			return r.count()
		}
	}
	return 0
}

// Reopen admits new references again.
func (r *Refs) Reopen() {
	for i := range r.parts {
		r.parts[i].And(closedBit - 1)
	}
}

func (r *Refs) count() (n uint64) {
	for i := range r.parts {
		n += r.parts[i].Load() &^ closedBit
	}
	return n
}
