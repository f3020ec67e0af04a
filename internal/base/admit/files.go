package admit

import (
	"sync"

	"repld/internal/base/system"
)

// Files are the descriptors that the gates of a process may give to connections.
type Files struct {
	all  int
	mu   sync.Mutex
	free int // shared by all gates; each has its kept ones besides
}

// NewFiles makes a budget of n descriptors.
func NewFiles(n int) *Files { return &Files{all: n, free: n} }

// What log, state and peers need at least, and at most.
const leastReserved, mostReserved = 128, 4096

// Share divides the descriptors that this process may have between the connections of others and all that the node itself needs: its log, its state, its peers.
func Share() (connections, reserved int) {
	n := system.OpenFiles()
	reserved = min(max(n/4, leastReserved), mostReserved)
	return max(n-reserved, 1), reserved
}

// All is how many there are.
func (f *Files) All() int { return f.all }

// keep sets percent of all aside.
func (f *Files) keep(percent int) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n = f.all * percent / 100
	f.free -= n
	return n
}

func (f *Files) take() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.free <= 0 {
		return false
	}
	f.free--
	return true
}

func (f *Files) give() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free++
}
