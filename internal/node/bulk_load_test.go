package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/redis/rdb"
	"repld/test/support/bubble"
	"repld/test/support/crashmem"
)

var oneImportedKey = BulkSource{
	Progress: func(_, _ int64) {},
	Parts: func(fn func(*rdb.Part) error) error {
		value := &rdb.Object{Text: []byte("v")}
		return fn(&rdb.Part{Key: []byte("imported"), Object: value, First: true, Last: true})
	},
}

// bulkLoadedDisk returns the disk of node a after a bulk load and a power failure.
func bulkLoadedDisk(t *testing.T) vfs.FS {
	c, disk := newCluster(t, 0, nil, "a"), crashmem.New()
	c.disks["a"] = disk
	c.start()
	c.waitSettled("a")
	c.stop("a")
	done, err := BulkLoad(t.Context(), c.options("a"), oneImportedKey)
	if err != nil || done.Keys != 1 {
		t.Fatal(done, err)
	}
	return disk.CrashClone(vfs.CrashCloneCfg{})
}

func TestStandbyAfterBulkLoadGetsAllKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil, "a", "b")
		c.disks["a"] = bulkLoadedDisk(t)
		c.start()
		c.promote("a")
		c.waitSettled("a")
		if got := c.nodes["b"].get("imported"); got != "v" {
			t.Errorf("the standby has %q", got)
		}
	})
}

func TestArchiveAfterBulkLoadBeginsWithBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store, _ := newDirStore(t)
		c := newCluster(t, 0, func(_ string, o *Options) {
			o.Archive.Store, o.Archive.Interval = store, 10*time.Millisecond
		}, "a")
		c.disks["a"] = bulkLoadedDisk(t)
		c.start()
		until(t, func() error {
			s := c.nodes["a"].Status(t.Context(), true).Nodes[0].Archive
			if s == nil || s.Gap != 0 || s.Backup.LSN == 0 {
				return fmt.Errorf("the archive: %+v", s)
			}
			return nil
		})
		ar, err := archive.Open(t.Context(), archive.Options{Store: store, Cluster: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		if all, err := ar.Backups(t.Context()); err != nil || all[0].Keys != 1 {
			t.Errorf("the backups: %+v, %v", all, err)
		}
	})
}

func TestLogAfterBulkLoadRebuildsNoState(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil, "a")
		c.disks["a"] = bulkLoadedDisk(t)
		n := c.open("a")
		state := n.group.Store.Path(datadir.State)
		if err := errors.Join(n.Close(), c.disks["a"].RemoveAll(state)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(c.options("a")); !strings.Contains(fmt.Sprint(err), "from a backup") {
			t.Errorf("without its state: %v", err)
		}
	})
}

func TestBulkLoadRefusesPeersAndKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for want, names := range map[string][]string{"keys": {"a"}, "peers": {"a", "b"}} {
			c := newCluster(t, 0, nil, names...)
			c.disks["a"] = bulkLoadedDisk(t)
			_, err := BulkLoad(t.Context(), c.options("a"), oneImportedKey)
			if !strings.Contains(fmt.Sprint(err), "without "+want) {
				t.Errorf("with %s: %v", want, err)
			}
		}
	})
}
