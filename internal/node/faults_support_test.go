package node

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// fault is a file system whose operations of one kind, once it is on, wait until it is lifted, or fail.
type fault struct {
	vfs.FS
	on   atomic.Bool
	met  chan struct{} // closed by the first operation that meets it
	over chan struct{} // closed by lift
	once sync.Once
}

// crash describes what a power cut leaves: percent of what was not synced, at random.
func crash(percent int, seed uint64) vfs.CrashCloneCfg {
	return vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(seed, 1))}
}
