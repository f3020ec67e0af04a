//go:build integration

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// The schedule continues on the next active, keeps the retention period restorable, and raises an
// alarm when it fails.
func TestScheduledBackups(t *testing.T) { bubble.Test(t, testScheduledBackups) }
func testScheduledBackups(t *testing.T) {
	const every, retain = time.Second, 1500 * time.Millisecond
	c, dir := newArchivingCluster(t, func(_ string, o *Options) {
		o.Archive.BackupEvery, o.Archive.Retain = every, retain
	})
	a, b := c.nodes["a"], c.nodes["b"]
	a.mustSet("first")
	until(t, func() error {
		if a.group.Archiver.Status().Backup.Node != "a" {
			return errors.New("a has taken no backup")
		}
		return nil
	})
	_, err := admin.Switchover.Run(t.Context(), a.api(), admin.SwitchoverRequest{To: "b"}, ignore)
	requireNoError(t, err)

	ar := c.openArchive(t, dir, "")
	var all []archive.Backup
	until(t, func() error {
		if all, err = ar.Backups(t.Context()); err == nil && all[0].Node != "b" {
			return fmt.Errorf("backup %s has not expired", all[0].ID)
		}
		return err
	})
	if age := time.Since(all[0].Created); len(all) != 3 || age < retain {
		t.Errorf("%d backups reach back %v, want 3 that cover %v", len(all), age, retain)
	}

	manifests, err := filepath.Glob(filepath.Join(dir, "shop", "default", "backups", "*.json"))
	requireNoError(t, err)
	requireNoError(t, os.WriteFile(manifests[0], []byte("damaged"), 0o600))
	b.waitForAlarmText("replctl backup check")
}

// An operator's backup may coincide with a scheduled one.
func TestSimultaneousBackups(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := newArchivingCluster(t, func(string, *Options) {})
		a := c.nodes["a"]
		a.load(t, 2000)
		var backups sync.WaitGroup
		for range 4 {
			backups.Go(func() {
				if _, err := a.group.Archiver.Backup(t.Context(), admin.BackupRequest{}, ignore); err != nil {
					t.Error(err)
				}
			})
		}
		backups.Wait()
	})
}
