package connlimit

import (
	"sync"

	"repld/internal/base/platform"
)

// FDBudget is the number of file descriptors that the limiters of a process may use for
// connections.
type FDBudget struct {
	all  int
	mu   sync.Mutex
	free int // shared by all limiters; excludes their reserved descriptors
}

// NewFDBudget returns a budget of n descriptors.
func NewFDBudget(n int) *FDBudget { return &FDBudget{all: n, free: n} }

// Bounds on the descriptors reserved for the log, the state and the peers.
const minReserved, maxReserved = 128, 4096

// SplitFDLimit divides the process's descriptor limit between inbound connections and the node's
// own needs: its log, state and peers.
func SplitFDLimit() (connections, reserved int) {
	n := platform.OpenFiles()
	reserved = min(max(n/4, minReserved), maxReserved)
	return max(n-reserved, 1), reserved
}

// Total returns the size of the budget.
func (f *FDBudget) Total() int { return f.all }

// reserve removes a percentage of the total from the shared pool, and returns that number of
// descriptors.
func (f *FDBudget) reserve(percent int) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n = f.all * percent / 100
	f.free -= n
	return n
}

func (f *FDBudget) acquire() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.free <= 0 {
		return false
	}
	f.free--
	return true
}

func (f *FDBudget) release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free++
}
