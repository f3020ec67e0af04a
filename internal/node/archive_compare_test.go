//go:build integration

package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// archiveFindings returns what replctl doctor says about this node's archive.
func (m *testNode) archiveFindings() (text string) {
	for _, f := range m.group.Comparer.Diagnose(m.t.Context()) {
		text += f.Message + "; " + f.Fix
	}
	return text
}

// A standby notices that its folder is empty or an old copy, until the real one is mounted.
// Rule: R26.
func TestStandbyFindsSplitArchive(t *testing.T) { bubble.Test(t, testStandbyFindsSplitArchive) }
func testStandbyFindsSplitArchive(t *testing.T) {
	own := filepath.Join(t.TempDir(), "mount")
	c, shared := newArchivingCluster(t, func(name string, o *Options) {
		if name == "b" {
			o.Archive.URL = "file://" + own
		}
	})
	a, b := c.nodes["a"], c.nodes["b"]
	b.awaitAlarm(archiving.AlarmDiffers, "there is no archive")
	if err := os.CopyFS(own, os.DirFS(shared)); err != nil {
		t.Fatal(err)
	}
	a.mustSet("later")
	a.waitArchived(t, a.logEnd().LSN)
	for name, n := range c.nodes {
		got := n.archiveFindings()
		if (got != "") != (n == b) || strings.Contains(got, "not shared") != (n == b) {
			t.Errorf("node %s: %q", name, got)
		}
	}
	if err := os.RemoveAll(own); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(shared, own); err != nil {
		t.Fatal(err)
	}
	b.awaitAlarm(archiving.AlarmDiffers, "")
}

// The first node that gets a key for an unencrypted archive names the remedy.
// Rule: R26.
func TestAddedKeyNamesRemedy(t *testing.T) { bubble.Test(t, testAddedKeyNamesRemedy) }
func testAddedKeyNamesRemedy(t *testing.T) {
	key := ""
	c, _ := newArchivingCluster(t, func(_ string, o *Options) { o.Archive.KeyFile = key })
	c.nodes["a"].waitArchived(t, 1)
	key = filepath.Join(t.TempDir(), "key")
	if _, err := archive.NewKey(key); err != nil {
		t.Fatal(err)
	}
	c.stop("b")
	c.start("b")
	const remedy = "set a new archive.url"
	b := c.nodes["b"]
	b.awaitAlarm(archiving.AlarmDiffers, remedy)
	_, err := admin.Backup.Run(t.Context(), b.api(), admin.BackupRequest{}, ignore)
	if err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("backup: %v", err)
	}
}

// undeletableStore has no permission to delete.
type undeletableStore struct{ archive.Store }

func (undeletableStore) Delete(context.Context, string) error { return os.ErrPermission }

func TestScheduleWithoutDeletion(t *testing.T) { bubble.Test(t, testScheduleWithoutDeletion) }
func testScheduleWithoutDeletion(t *testing.T) {
	store := undeletableStore{newFaultyStore(t)}
	retain := time.Second
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.Archive.Store = store
		o.Archive.Interval = 100 * time.Millisecond
		o.Archive.BackupEvery = time.Second
		o.Archive.Retain = retain
	}, "a")
	c.start()
	c.nodes["a"].awaitAlarm(archiving.AlarmBackup, "remove archive.retain")
	c.stop("a")
	retain = 0
	restarted := time.Now()
	c.start("a")
	until(t, func() error {
		if c.nodes["a"].group.Archiver.Status().Backup.Created.Sub(restarted) <= time.Second {
			return errors.New("no second backup yet")
		}
		return nil
	})
	c.nodes["a"].awaitAlarm(archiving.AlarmBackup, "")
	restoreLatest(t, store)
}
