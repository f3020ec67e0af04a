package node

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// faultyFS is a file system that, once enabled, makes matching operations fail or block until lift
// is called.
type faultyFS struct {
	vfs.FS
	on        atomic.Bool
	triggered chan struct{} // closed by the first matching operation
	lifted    chan struct{} // closed by lift
	once      sync.Once
}

// crash returns the configuration of a power cut that keeps a random percent of the unsynced data.
func crash(percent int, seed uint64) vfs.CrashCloneCfg {
	return vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(seed, 1))}
}
