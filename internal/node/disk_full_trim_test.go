//go:build integration

package node

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/faultfs"
	"repld/wal"
)

// Faults: D5 (the log takes the space that writes need, although it is within its budget)
func TestFullDiskTrimsLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		trimEvery := time.Hour // at first, only the test trims
		c := newCluster(t, 0, func(_ string, o *Options) {
			o.WAL.SegmentSize, o.WAL.Retain, o.Disk.Reserve = 128<<10, 1<<30, 256<<10
			o.WAL.TrimEvery = trimEvery
		}, "a")
		disk := faultfs.NewDisk()
		disk.SetCapacity(1 << 30)
		c.disks["a"] = disk
		c.start()
		a := c.nodes["a"]
		a.mustSet("started")
		value := make([]byte, 32<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
		for range 32 {
			requireNoError(t, a.set("key", string(value)))
		}
		needed := a.applied().LSN - 16
		a.group.Store.RetainLogFor(func() (wal.LSN, bool) { return needed, true })
		a.group.Store.SetDiskFull(true)
		requireNoError(t, a.group.Store.TrimOnce())
		if start := a.group.Log.Start().LSN; start == 0 || start >= needed {
			t.Errorf("the log starts after LSN %d, and is needed from %d", start, needed)
		}
		files, err := disk.List("data/groups/default/wal")
		if err != nil || strings.Contains(strings.Join(files, " "), "spare") {
			t.Errorf("the log keeps %v: %v", files, err)
		}

		c.stop("a")
		trimEvery = time.Second
		disk.SetCapacity(disk.Used() + 60<<10)
		c.start()
		a = c.nodes["a"]
		a.mustSet("resumed")
		if start := a.group.Log.Start().LSN; start < needed {
			t.Errorf("writes have resumed with a log that starts after LSN %d", start)
		}
	})
}

// A standby that is away may be a lagged one, whose rollback a snapshot would end.
func TestFullDiskKeepsLogForAbsentStandby(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, func(_ string, o *Options) { o.WAL.SegmentSize, o.WAL.Retain = 128<<10, 1<<30 }, "a", "b")
		c.start()
		a := c.nodes["a"]
		c.promote("a")
		c.waitSettled("a")
		c.stop("b")
		value := make([]byte, 32<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
		for range 32 {
			requireNoError(t, a.set("key", string(value)))
		}
		a.group.Store.SetDiskFull(true)
		requireNoError(t, a.group.Store.TrimOnce())
		if start := a.group.Log.Start().LSN; start != 0 {
			t.Errorf("the log starts after LSN %d", start)
		}
		c.start("b")
		until(t, func() error {
			if err := a.group.Store.TrimOnce(); err != nil || a.group.Log.Start().LSN == 0 {
				return fmt.Errorf("the log is not trimmed beside its standby: %v", err)
			}
			return nil
		})
	})
}

// R26: a node that does not archive cannot know which records the archive lacks.
func TestFullDiskKeepsLogThatAnotherNodeArchives(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		url := "file://" + t.TempDir()
		c := runningPair(t, func(_ string, o *Options) {
			o.WAL.SegmentSize = 128 << 10
			o.WAL.Retain = 1 << 30
			o.Archive.URL = url
			o.Archive.Role = "standby"
			o.Archive.Interval = time.Second
		})
		a := c.nodes["a"]
		value := make([]byte, 32<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
		for range 32 {
			requireNoError(t, a.set("key", string(value)))
		}
		c.waitSettled("a")
		until(t, func() error {
			if lsn, archives := a.group.Archiver.FirstNeededLSN(); archives {
				return fmt.Errorf("the active still archives from LSN %d", lsn)
			}
			return nil
		})
		for name, n := range c.nodes {
			n.group.Store.SetDiskFull(true)
			for range 2 { // a trim also keeps what the previous one needed
				requireNoError(t, n.group.Store.TrimOnce())
			}
			if start := n.group.Log.Start().LSN; start != 0 {
				t.Errorf("the log of %s starts after LSN %d", name, start)
			}
		}
	})
}
