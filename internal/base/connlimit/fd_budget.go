package connlimit

import (
	"sync"

	"repld/internal/base/platform"
)

// FDBudget is the number of file descriptors that the limiters of a process may use for
// connections. These limiters evict each other's stalled connections.
type FDBudget struct {
	all     int
	mu      sync.Mutex // also guards the limiters
	free    int        // shared by all limiters; excludes their reserved descriptors
	pools   map[Reservation]*reservedPool
	users   map[*Limiter]struct{} // the limiters that have connections
	changed chan struct{}         // closed to wake the calls of Admit; nil if none waits
}

// Reservation is the part of an FDBudget that only one kind of listener may use. All limiters of
// that kind share it, so it does not grow with the number of groups that a process has opened.
type Reservation struct {
	Kind    string
	Percent int
}

// reservedPool is the state of a Reservation. used includes the shared descriptors of its limiters.
type reservedPool struct{ size, used int }

// NewFDBudget returns a budget of n descriptors.
func NewFDBudget(n int) *FDBudget {
	return &FDBudget{all: n, free: n, pools: map[Reservation]*reservedPool{}, users: map[*Limiter]struct{}{}}
}

// Bounds on the descriptors reserved for the log, the state and the peers.
const minReserved, maxReserved = 128, 4096

// ampleLimit is more than the clients of a node need. A quarter of any further descriptors is
// reserved too, for the tables of many groups.
const ampleLimit = 1 << 18

// SplitFDLimit divides the process's descriptor limit between inbound connections and the node's
// own needs: its log, state and peers.
func SplitFDLimit() (connections, reserved int) { return splitFDLimit(platform.OpenFiles()) }

func splitFDLimit(n int) (connections, reserved int) {
	reserved = min(max(n/4, minReserved), maxReserved) + max(n-ampleLimit, 0)/4
	return max(n-reserved, 1), reserved
}

// Total returns the size of the budget.
func (f *FDBudget) Total() int { return f.all }

// reserve returns the pool of r. The first call for r takes its descriptors from the shared ones.
func (f *FDBudget) reserve(r Reservation) *reservedPool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pools[r] == nil {
		f.pools[r] = &reservedPool{size: f.all * r.Percent / 100}
		f.free -= f.pools[r].size
	}
	return f.pools[r]
}

// acquire takes a descriptor from p or, if p is exhausted, a shared one. The caller must hold f.mu.
func (f *FDBudget) acquire(p *reservedPool) bool {
	if p.used >= p.size {
		if f.free <= 0 {
			return false
		}
		f.free--
	}
	p.used++
	return true
}

// release returns a descriptor. The caller must hold f.mu.
func (f *FDBudget) release(p *reservedPool) {
	if p.used--; p.used >= p.size {
		f.free++
	}
}

// wake makes the waiting calls of Admit check again. The caller must hold f.mu.
func (f *FDBudget) wake() {
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}
