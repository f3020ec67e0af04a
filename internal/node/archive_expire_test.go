package node

import (
	"errors"
	"slices"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/wal"
)

// R23: under an earlier release, a rebuilt cluster added a backup to the archive of its
// predecessor, whose backup has the higher position. Expire keeps the backup of the running
// cluster, and the active refuses the archive, because a restore would return the predecessor's
// data.
func TestArchiveMixedByEarlierRelease(t *testing.T) { bubble.Test(t, testArchiveMixedByEarlierRelease) }
func testArchiveMixedByEarlierRelease(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	c := archivingNode(t, &dir, 1)
	end := c.nodes["a"].logEnd()
	c.stop("a")

	dir = t.TempDir()
	ar, err := archive.Open(ctx, archive.Options{URL: "file://" + dir, Cluster: "shop", Create: true})
	requireNoError(t, err)
	predecessor := wal.Position{Epoch: end.Epoch + 10, LSN: end.LSN + 1000, Hash: 1}
	_, err = ar.CreateBackup(ctx, archive.BackupSource{Position: predecessor}, nil)
	requireNoError(t, err)
	time.Sleep(time.Second)
	own, err := ar.CreateBackup(ctx, archive.BackupSource{Position: end}, nil)
	requireNoError(t, err)

	plan, err := ar.Expire(ctx, archive.RetentionPolicy{Keep: 1, Plan: true})
	requireNoError(t, err)
	if slices.Contains(plan.Backups, own.ID) {
		t.Error("expire removes the only backup of the running cluster")
	}

	c.start()
	a := c.nodes["a"]
	a.mustSet("more")
	if _, err := admin.Backup.Run(ctx, a.api(), admin.BackupRequest{}, ignore); err == nil {
		t.Fatal("the active made a backup that a restore would not use")
	}
	a.waitForAlarmText("another history")
}

// A log-shipping copy reports records that expired before it read them, also if no log is left.
func TestShippingReportsExpiredLog(t *testing.T) { bubble.Test(t, testShippingReportsExpiredLog) }
func testShippingReportsExpiredLog(t *testing.T) {
	dir := t.TempDir()
	source := archivingNode(t, &dir, 1)
	dr := newCluster(t, 0, func(_ string, o *Options) {
		o.Cluster = "shop-dr"
		o.Ship.URL, o.Ship.Of, o.Ship.Every = "file://"+dir, "shop", time.Second
	}, "z")
	dr.start()
	until(t, func() error {
		if dr.nodes["z"].applied().LSN == 0 {
			return errors.New("the copy is not seeded")
		}
		return nil
	})
	dr.stop("z")

	a := source.nodes["a"]
	a.mustSet("missed")
	a.waitArchived(t, a.logEnd().LSN)
	a.backup(t)
	source.stop("a")
	_, err := source.openArchive(t, dir, "").Expire(t.Context(), archive.RetentionPolicy{Keep: 1})
	requireNoError(t, err)

	dr.start()
	dr.nodes["z"].waitForAlarmText(archive.ErrGap.Error())
}
