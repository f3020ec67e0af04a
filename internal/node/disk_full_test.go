package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/diskspace"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// A standby with a nearly full disk stops receiving the log, reports that, and catches up once
// there is free space.
// Faults: D5 (a disk of limited size under a standby)
func TestDiskFullStandby(t *testing.T) { bubble.Test(t, testDiskFullStandby) }
func testDiskFullStandby(t *testing.T) {
	disk := faultfs.NewDisk()
	disk.SetCapacity(1 << 30)
	c := newCluster(t, 0, func(name string, o *Options) {
		withTinyFiles(name, o)
		if name == "b" {
			o.Disk.Reserve = 4 << 20
		}
	}, "a", "b")
	c.disks["b"] = disk
	c.start()
	c.promote("a")
	c.waitSettled("a")
	disk.SetCapacity(disk.Used() + 100<<10)
	b := c.nodes["b"].group
	until(t, func() error {
		if b.Alarms.Get(diskspace.Alarm) == "" || b.Receiver.Status().Running {
			return errors.New("b takes the log")
		}
		return nil
	})
	c.nodes["a"].fillKeys(0, 400) // more than fits
	disk.SetCapacity(1 << 30)
	c.waitSettled("a")
	c.expectSameState("a")
}

// A node is killed while it holds its disk reserve, and the disk then fills up. The node releases
// the reserve in order to start. If the reserve fits, it accepts writes as before.
// Faults: D5 (a disk of limited size, full at the start)
func TestStartOnFullDisk(t *testing.T) { bubble.Test(t, testStartOnFullDisk) }
func testStartOnFullDisk(t *testing.T) {
	disk, reserve := faultfs.NewDisk(), int64(0)
	c := newCluster(t, 0, func(name string, o *Options) {
		withTinyFiles(name, o)
		o.Disk.Reserve = settings.Size(reserve)
	}, "a")
	c.disks["a"] = disk
	c.start()
	c.nodes["a"].mustSet("key")
	c.stop("a")
	held := "data/" + datadir.Reserve
	requireNoError(t, durable.ReplaceFile(disk, held, make([]byte, 1<<20)))
	disk.SetCapacity(disk.Used())
	c.start()
	until(t, func() error {
		if got := c.nodes["a"].get("key"); got != "key" {
			return fmt.Errorf("read %q", got)
		}
		return nil
	})
	c.stop("a")
	if fileExists(t, disk, held) {
		t.Error("a reserve is held that is not configured any more")
	}
	reserve = 8 << 20
	disk.SetCapacity(disk.Used() + reserve + reserve/4 + 256<<10)
	c.start()
	until(t, func() error {
		if !fileExists(t, disk, held) {
			return errors.New("no reserve")
		}
		return nil
	})
	c.nodes["a"].mustSet("key")
}

func fileExists(t *testing.T, disk vfs.FS, path string) bool {
	t.Helper()
	found, err := durable.Exists(disk, path)
	requireNoError(t, err)
	return found
}
