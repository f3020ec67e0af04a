//go:build integration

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
	"repld/internal/group/diskspace"
	"repld/internal/redis/resp"
	"repld/test/support/testenv"
)

// fillableDisk is a disk that the test can fill and empty, as another program would.
type fillableDisk struct {
	fs      vfs.FS
	dir     string
	fill    func(t *testing.T)
	release func(t *testing.T)
}

// tmpfs mounts a small tmpfs.
func tmpfs(t *testing.T) fillableDisk {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("repld-test", dir, "tmpfs", 0, "size=40m"); err != nil {
		testenv.Missing(t, "root", "mount a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
	ballast := filepath.Join(dir, "ballast")
	return fillableDisk{
		fs: vfs.Default, dir: filepath.Join(dir, "data"),
		fill: func(t *testing.T) {
			f, err := os.Create(ballast)
			requireNoError(t, err)
			// Take all free space in one step. The node releases its reserve once the disk is full,
			// and must be able to use that space itself.
			err = syscall.ENOSPC
			for errors.Is(err, syscall.ENOSPC) { // the node took some meanwhile
				var free unix.Statfs_t
				requireNoError(t, unix.Statfs(dir, &free))
				err = unix.Fallocate(int(f.Fd()), 0, 0, int64(free.Bavail)*free.Bsize)
			}
			requireNoError(t, errors.Join(err, f.Close()))
		},
		release: func(t *testing.T) { requireNoError(t, os.Remove(ballast)) },
	}
}

// When another program fills the disk, a node rejects writes with -OOM but serves reads. It can be
// restarted in that state, and accepts writes again once there is free space (R12, R13).
// Faults: D5 (a tmpfs that is filled to its last byte), D6
func TestDiskFull(t *testing.T) {
	realClocks(t)
	r := tmpfs(t)
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.FS, o.Dir, o.Disk.Reserve = r.fs, r.dir, 8<<20
		o.WAL.SegmentSize, o.State.Memtable, o.WAL.Retain = 1<<20, 512<<10, 8<<20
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
	if a.alarm(diskspace.Alarm) == "" {
		t.Error("no alarm")
	}
	c.stop("a") // stops cleanly, because the reserve was released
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
		if text := a.alarm(diskspace.Alarm); text != "" {
			return fmt.Errorf("the alarm stays: %s", text) // it clears just after writes resume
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

// A disk with free bytes but few free inodes also counts as full. The node reports the cause and
// recovers automatically.
// Faults: D5 (a tmpfs that runs out of inodes)
func TestOutOfInodes(t *testing.T) {
	realClocks(t)
	r := tmpfs(t)
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.FS, o.Dir, o.Disk.Reserve = r.fs, r.dir, 8<<20
		o.WAL.SegmentSize, o.State.Memtable = 1<<20, 512<<10
	}, "a")
	c.start()
	a := c.nodes["a"]
	a.mustSet("before")
	mount := filepath.Dir(r.dir)
	leave := func(inodes uint64) {
		var st unix.Statfs_t
		requireNoError(t, unix.Statfs(mount, &st))
		requireNoError(t, syscall.Mount("", mount, "", syscall.MS_REMOUNT, fmt.Sprint("nr_inodes=", st.Files-st.Ffree+inodes)))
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
