package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// archivingNode runs a new single node up to an epoch. It archives into the folder that dir names
// at each start. Only a backup is left there, as after the daily expiry of an idle cluster.
func archivingNode(t *testing.T, dir *string, epoch int) *cluster {
	t.Helper()
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.Archive.URL, o.Archive.Interval = "file://"+*dir, 10*time.Millisecond
	}, "a")
	for range epoch {
		c.stop("a")
		c.start()
		c.nodes["a"].mustSet("key")
	}
	a := c.nodes["a"]
	a.waitArchived(t, a.logEnd().LSN)
	a.backup(t)
	_, err := c.openArchive(t, *dir, "").Expire(t.Context(), archive.RetentionPolicy{Keep: 1})
	requireNoError(t, err)
	return c
}

// R23: a cluster that was rebuilt under its name does not write to the old archive, and a
// log-shipping copy of the old cluster does not accept the new archive. Both name the two
// histories.
func TestRebuiltClusterAndOldCopies(t *testing.T) { bubble.Test(t, testRebuiltClusterAndOldCopies) }
func testRebuiltClusterAndOldCopies(t *testing.T) {
	oldDir, newDir := t.TempDir(), t.TempDir()
	old := archivingNode(t, &oldDir, 4)
	oldID := old.nodes["a"].group.Members.Get().HistoryID()
	old.stop("a")
	source, target := oldDir, newDir
	dr := newCluster(t, 0, func(_ string, o *Options) {
		o.Cluster = "shop-dr"
		o.Ship.URL, o.Ship.Of, o.Ship.Every = "file://"+source, "shop", 10*time.Millisecond
	}, "z")
	dr.start()
	until(t, func() error {
		if dr.nodes["z"].applied().LSN == 0 {
			return errors.New("the copy is not seeded")
		}
		return nil
	})
	rebuilt := archivingNode(t, &target, 1)
	newID := rebuilt.nodes["a"].group.Members.Get().HistoryID()
	rebuilt.stop("a")
	dr.stop("z")

	source, target = newDir, oldDir
	rebuilt.start()
	dr.start()
	rebuilt.nodes["a"].waitForAlarmText(oldID + ", than this node, which has " + newID)
	dr.nodes["z"].waitForAlarmText(newID + ", than this node, which has " + oldID)
	if _, err := admin.Backup.Run(t.Context(), rebuilt.nodes["a"].api(), admin.BackupRequest{}, ignore); err == nil {
		t.Error("the rebuilt cluster made a backup in the old archive")
	}

	// An archive of an earlier release has no label, so the positions reveal the mismatch.
	requireNoError(t, os.RemoveAll(filepath.Join(newDir, "shop", "default", "history")))
	dr.nodes["z"].waitForAlarmText("or has lost records")
}

// An archive of an earlier release is labeled by the cluster that wrote it, and refused by another.
func TestUnlabeledArchive(t *testing.T) { bubble.Test(t, testUnlabeledArchive) }
func testUnlabeledArchive(t *testing.T) {
	ownerDir, foreignDir, dir := t.TempDir(), t.TempDir(), t.TempDir()
	owner, foreign := archivingNode(t, &ownerDir, 1), archivingNode(t, &foreignDir, 2)
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + dir, Cluster: "shop", Create: true})
	requireNoError(t, err)
	_, err = ar.CreateBackup(t.Context(), archive.BackupSource{Position: owner.nodes["a"].logEnd()}, nil)
	requireNoError(t, err)
	ownerDir, foreignDir = dir, dir

	foreign.stop("a")
	foreign.start()
	foreign.nodes["a"].waitForAlarmText("no archived position is in its log")

	owner.stop("a")
	owner.start()
	a := owner.nodes["a"]
	a.mustSet("more")
	a.waitArchived(t, a.logEnd().LSN)
	if id, err := ar.HistoryID(t.Context()); id == "" || id != a.group.Members.Get().HistoryID() {
		t.Errorf("the archive is labeled %q (%v)", id, err)
	}
}
