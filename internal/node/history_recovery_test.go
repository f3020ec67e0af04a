//go:build integration

package node

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/crashmem"
)

// R23: promoting a node that refuses the active's log fails before the active is fenced.
func TestHistoryConflictPromotion(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := runningPair(t, nil)
		c.stop("b")
		old := c.copyOfDisk("b")
		c.start("b")
		c.nodes["a"].mustSet("committed")
		c.stop("a")
		c.stop("b")
		c.disks["b"] = old
		c.start("b")
		c.nodes["b"].mustPromote(admin.PromoteRequest{Sync: new(0)})
		c.start("a")
		a, b := c.nodes["a"], c.nodes["b"]
		a.waitForAlarmText("data loss was not allowed")
		epoch := b.epoch()
		for _, consent := range []bool{false, true} {
			_, err := a.promote(admin.PromoteRequest{AllowDataLoss: consent})
			if err == nil || b.epoch() != epoch {
				t.Fatalf("promote with consent %t: %v, and then %s", consent, err, c)
			}
		}
		a.mustHave("committed")
	})
}

// R23: an upgraded cluster owns its token store without a further promotion.
func TestHistoryOwnerAfterUpgrade(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var folder *vfs.MemFS
		other := newCluster(t, 0, tokenFolder(t, &folder), "a")
		other.runAlone("a", "1", "2", "3", "4", "5")
		folder = vfs.NewMem()
		c := runningPair(t, tokenFolder(t, &folder))
		c.asReleased("a", failover.ClusterID{})
		c.asReleased("b", failover.ClusterID{})
		if err := folder.Remove("/owner"); err != nil {
			t.Fatal(err)
		}
		c.start()
		c.promote("b")
		id := c.oneHistory()
		time.Sleep(7 * time.Second) // the token store is checked every six seconds
		other.startAlone("a").waitForAlarmText(id)
		c.promote("a")
	})
}

// membersHookFS calls before each time the membership file is about to be replaced.
type membersHookFS struct {
	vfs.FS
	before func()
}

func (f *membersHookFS) Rename(from, to string) error {
	if f.PathBase(to) == failover.MembersFile {
		f.before()
	}
	return f.FS.Rename(from, to)
}

// R23: power fails after the first record of promote --bootstrap. A node of the earlier history
// that returns later does not depose the new one.
func TestHistoryInterruptedBootstrap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := runningPair(t, nil)
		for _, name := range []string{"b", "a", "b"} {
			c.promote(name)
			c.waitSettled(name)
		}
		old := c.oneHistory()
		c.stop("a")
		c.stop("b")

		var running atomic.Pointer[testNode]
		var crashed atomic.Pointer[crashmem.FS]
		disk := crashmem.New()
		crashOnceWritten := func() {
			if a := running.Load(); a != nil && a.group.Log.Durable().LSN > 0 {
				crashed.CompareAndSwap(nil, disk.CrashClone(vfs.CrashCloneCfg{}))
			}
		}
		c.disks["a"] = &membersHookFS{FS: disk, before: crashOnceWritten}
		bootstrap := admin.PromoteRequest{Bootstrap: true, Sync: new(0)}
		c.start("a")
		running.Store(c.nodes["a"])
		c.nodes["a"].mustPromote(bootstrap)
		crashOnceWritten()
		running.Store(nil)
		c.stop("a")

		c.disks["a"] = crashed.Load()
		c.start("a")
		a := c.nodes["a"]
		a.mustPromote(bootstrap)
		a.mustSet("new")
		c.start("b")
		time.Sleep(5 * time.Second)
		if !a.group.Active() || a.historyID() == old {
			t.Fatalf("a has history %q, the earlier one is %q: %s", a.historyID(), old, c)
		}
	})
}

// R23: promote --bootstrap reports data loss even if only the archive or the token knows of the
// data.
func TestHistoryBootstrapReportsLoss(t *testing.T) {
	bootstrap := func(c *cluster) {
		c.stop("a")
		c.disks["a"] = vfs.NewMem()
		a := c.startAlone("a")
		a.waitForAlarmText("--bootstrap")
		if r := a.mustPromote(admin.PromoteRequest{Bootstrap: true}); r.LossSummary == "" {
			c.t.Errorf("the promotion reports no loss: %+v", r)
		}
	}
	bubble.Run(t, "archive", func(t *testing.T) {
		url := "file://" + t.TempDir()
		c := newCluster(t, 0, func(_ string, o *Options) {
			o.Archive.URL, o.Archive.Interval = url, 10*time.Millisecond
		}, "a")
		a := c.startAlone("a")
		a.mustSet("lost")
		a.waitArchived(t, a.logEnd().LSN)
		bootstrap(c)
	})
	bubble.Run(t, "token", func(t *testing.T) {
		folder := vfs.NewMem()
		c := newCluster(t, 0, tokenFolder(t, &folder), "a")
		c.startAlone("a").mustSet("lost")
		bootstrap(c)
	})
}

// promotedOldCopy returns a pair in which b is active on an old copy. Node a is stopped, and has
// committed records that b lacks.
func promotedOldCopy(t *testing.T) *cluster {
	c := runningPair(t, withTinyFiles)
	c.stop("b")
	old := c.copyOfDisk("b")
	c.start("b")
	c.nodes["a"].fillKeys(0, 60)
	c.stop("a")
	c.stop("b")
	c.disks["b"] = old
	c.start("b")
	c.nodes["b"].mustPromote(admin.PromoteRequest{Sync: new(0)})
	return c
}

// R23: a promotion reports omitted records even before their node has noticed the conflict.
func TestHistoryUnnoticedConflictIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := promotedOldCopy(t)
		c.nodes["b"].fillKeys(100, 200) // the newer log is also the longer one
		c.stop("b")
		c.start("a", "b")
		time.Sleep(time.Second)
		if alarm := c.nodes["a"].group.Alarms.Get("history-conflict"); alarm != "" {
			t.Fatalf("a has already noticed: %s", alarm)
		}
		if r := c.nodes["b"].mustPromote(admin.PromoteRequest{Sync: new(0)}); r.LossSummary == "" {
			t.Errorf("the promotion reports no loss: %+v", r)
		}
	})
}

// R23: a damaged log is not discarded in favor of an active that lacks its committed records.
func TestHistoryConflictKeepsDamagedLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := promotedOldCopy(t)
		disk := c.disks["a"]
		segments := filesOf(t, disk, walDir, ".seg")
		damageLastSegment(t, disk)
		o := c.options("a")
		o.WAL.RepairWait = 4 * time.Second
		n, err := Open(o)
		if err == nil {
			requireNoError(t, n.Close())
		}
		if err == nil || !strings.Contains(err.Error(), "data loss was not allowed") {
			t.Errorf("Open: %v, want a history conflict", err)
		}
		if after := filesOf(t, disk, walDir, ".seg"); !slices.Equal(after, segments) {
			t.Errorf("segments = %v, want %v", after, segments)
		}
	})
}
