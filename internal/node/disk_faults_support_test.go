package node

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/faultfs"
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

// fillDisk leaves a node whose reserve is 8 MiB too little space, and waits until it notices.
func (c *cluster) fillDisk(name string) {
	disk := c.disks[name].(*faultfs.Disk)
	disk.SetCapacity(disk.Used() + 3<<19)
	until(c.t, func() error {
		if !c.nodes[name].group.Seq.DiskFull() {
			return errors.New("the disk is not full")
		}
		return nil
	})
}
