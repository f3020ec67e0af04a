package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/space"
	"repld/internal/redis/resp"
	"repld/internal/torture/faultfs"
	"repld/test/bubble"
)

// room is a disk that can be filled and emptied by others.
type room struct {
	fs      vfs.FS
	dir     string
	fill    func(t *testing.T)
	release func(t *testing.T)
}

// tmpfs mounts a small file system of the kernel's.
func tmpfs(t *testing.T) room {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("repld-test", dir, "tmpfs", 0, "size=40m"); err != nil {
		t.Skipf("a tmpfs cannot be mounted here: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
	ballast := filepath.Join(dir, "ballast")
	return room{
		fs: vfs.Default, dir: filepath.Join(dir, "data"),
		fill: func(t *testing.T) {
			f, err := os.Create(ballast)
			errorless(t, err)
			// All that is free, at once: the node gives its reserve back as soon as it sees a full disk, and that is for itself.
			err = syscall.ENOSPC
			for errors.Is(err, syscall.ENOSPC) { // the node took some meanwhile
				var free unix.Statfs_t
				errorless(t, unix.Statfs(dir, &free))
				err = unix.Fallocate(int(f.Fd()), 0, 0, int64(free.Bavail)*free.Bsize)
			}
			errorless(t, errors.Join(err, f.Close()))
		},
		release: func(t *testing.T) { errorless(t, os.Remove(ballast)) },
	}
}

// TestDiskFull: a disk that others fill makes a node refuse writes with -OOM while it answers reads; it can be stopped and started like that, and takes writes again by itself when there is
// room (R12, R13).
// Faults: D5 (a tmpfs that is filled to its last byte), D6
func TestDiskFull(t *testing.T) {
	realClocks(t)
	r := tmpfs(t)
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.FS, o.Dir, o.DiskReserve = r.fs, r.dir, 8<<20
		o.SegmentBytes, o.MemTableBytes, o.LogBudget = 1<<20, 512<<10, 8<<20
	}, "a")
	c.start()
	a := c.nodes["a"]
	a.mustSet("before")
	a.fillKeys(0, 300)
	reserve := filepath.Join(r.dir, datadir.Reserve)
	until(t, func() error { _, err := os.Stat(reserve); return err })
	r.fill(t)
	until(t, func() error {
		var refused *resp.Error
		if err := a.set("more", "x"); !errors.As(err, &refused) || !strings.HasPrefix(refused.Error(), "OOM") {
			return fmt.Errorf("a write was answered %v", err)
		}
		return nil
	})
	if got := a.get("before"); got != "before" {
		t.Fatalf("read %q", got)
	}
	if a.alarm(space.Alarm) == "" {
		t.Error("no alarm")
	}
	c.stop("a") // cleanly: the reserve was given back
	c.start()
	a = c.nodes["a"]
	until(t, func() error {
		if err := a.set("more", "x"); err == nil || !strings.HasPrefix(err.Error(), "OOM") {
			return fmt.Errorf("after a start on the full disk a write was answered %v", err)
		}
		return nil
	})
	r.release(t)
	a.mustSet("after")
	until(t, func() error {
		if text := a.alarm(space.Alarm); text != "" {
			return fmt.Errorf("the alarm stays: %s", text) // it goes a moment after writes are taken again
		}
		return nil
	})
	if _, err := os.Stat(reserve); err != nil {
		t.Error(err)
	}
	if got := a.get("key-00017"); got == "" {
		t.Error("an acked write is gone")
	}
}

// A disk that has bytes left and few inodes is full too. The node says which it is, and takes writes again by itself.
// Faults: D5 (a tmpfs that runs out of inodes)
func TestOutOfInodes(t *testing.T) {
	realClocks(t)
	r := tmpfs(t)
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.FS, o.Dir, o.DiskReserve = r.fs, r.dir, 8<<20
		o.SegmentBytes, o.MemTableBytes = 1<<20, 512<<10
	}, "a")
	c.start()
	a := c.nodes["a"]
	a.mustSet("before")
	mount := filepath.Dir(r.dir)
	leave := func(inodes uint64) {
		var st unix.Statfs_t
		errorless(t, unix.Statfs(mount, &st))
		errorless(t, syscall.Mount("", mount, "", syscall.MS_REMOUNT, fmt.Sprint("nr_inodes=", st.Files-st.Ffree+inodes)))
	}
	leave(32)
	until(t, func() error {
		if err := a.set("more", "x"); err == nil || !strings.HasPrefix(err.Error(), "OOM") || !strings.Contains(err.Error(), "inodes free") {
			return fmt.Errorf("a write was answered %v", err)
		}
		return nil
	})
	if got := a.get("before"); got != "before" {
		t.Fatalf("read %q", got)
	}
	leave(1000)
	a.mustSet("after")
}

// TestDiskFullStandby: a standby whose disk is nearly full takes no more of the log, says so, and catches up when there is room.
// Faults: D5 (a disk of limited size under a standby)
func TestDiskFullStandby(t *testing.T) { bubble.Test(t, testDiskFullStandby) }
func testDiskFullStandby(t *testing.T) {
	disk := faultfs.NewDisk()
	disk.SetCapacity(1 << 30)
	c := newCluster(t, 0, func(name string, o *Options) {
		tiny(name, o)
		if name == "b" {
			o.DiskReserve = 4 << 20
		}
	}, "a", "b")
	c.disks["b"] = disk
	c.start()
	c.promote("a")
	c.settled("a")
	disk.SetCapacity(disk.Used() + 100<<10)
	b := c.nodes["b"].group
	until(t, func() error {
		if b.Alarms.Get(space.Alarm) == "" || b.Receiver.Status().Running {
			return errors.New("b takes the log")
		}
		return nil
	})
	c.nodes["a"].fillKeys(0, 400) // more than there is room for
	disk.SetCapacity(1 << 30)
	c.settled("a")
	c.sameState("a")
}

// TestStartOnFullDisk: a node that was killed while it held its reserve, and whose disk others have filled since, gives the reserve back to be able to start. Where there is room enough for
// the reserve it takes writes after a start as before.
// Faults: D5 (a disk of limited size, full at the start)
func TestStartOnFullDisk(t *testing.T) { bubble.Test(t, testStartOnFullDisk) }
func testStartOnFullDisk(t *testing.T) {
	disk, reserve := faultfs.NewDisk(), int64(0)
	c := newCluster(t, 0, func(name string, o *Options) {
		tiny(name, o)
		o.DiskReserve = reserve
	}, "a")
	c.disks["a"] = disk
	c.start()
	c.nodes["a"].mustSet("key")
	c.stop("a")
	held := "data/" + datadir.Reserve
	errorless(t, durable.ReplaceFile(disk, held, make([]byte, 1<<20)))
	disk.SetCapacity(disk.Used())
	c.start()
	until(t, func() error {
		if got := c.nodes["a"].get("key"); got != "key" {
			return fmt.Errorf("read %q", got)
		}
		return nil
	})
	c.stop("a")
	if durable.Exists(disk, held) {
		t.Error("a reserve is held that is not configured any more")
	}
	reserve = 8 << 20
	disk.SetCapacity(disk.Used() + reserve + reserve/4 + 256<<10)
	c.start()
	until(t, func() error {
		if !durable.Exists(disk, held) {
			return errors.New("no reserve")
		}
		return nil
	})
	c.nodes["a"].mustSet("key")
}
