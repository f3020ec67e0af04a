package node

import (
	"errors"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// R6, R30
func TestShrinkDoesNotWaitForFullStandby(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := startShrinkingPair(t, func(_ string, o *Options) { o.Disk.Reserve = 8 << 20 })
		a := c.nodes["a"]
		c.fillDisk("b")
		began := time.Now()
		a.mustSet("alone")
		if took := time.Since(began); took > 400*time.Millisecond {
			t.Errorf("the write took %v", took)
		}
		token, err := a.group.Token.Load(t.Context())
		if err != nil || token.Sync.K != 0 {
			t.Errorf("the token has the sync set %s: %v", token.Sync, err)
		}
		c.fillDisk("a") // b follows again
		c.waitSyncRestored("a", 1)
	})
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
