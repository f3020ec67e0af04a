//go:build integration

package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/test/support/bubble"
)

// The deferred check yields the digest, or rejects a backup whose checksums are all right.
// Rule: R23.
func TestRowsOfBackupAreCheckedAfterwards(t *testing.T) {
	bubble.Test(t, testRowsOfBackupAreCheckedAfterwards)
}
func testRowsOfBackupAreCheckedAfterwards(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.Archive.URL, o.Archive.DeferAbove = "file://"+dir, 1
	}, "a")
	c.start()
	c.nodes["a"].mustSet("key")
	backUp := func(req admin.BackupRequest) (admin.BackupResult, error) {
		return admin.Backup.Run(ctx, c.nodes["a"].api(), req, ignore)
	}
	deferred := func() (b archive.Backup) {
		out, err := backUp(admin.BackupRequest{NoDigest: true})
		if err != nil || !out.Unchecked || out.Keys != 1 {
			t.Fatalf("%+v, %v", out, err)
		}
		until(t, func() error {
			all, err := c.openArchive(t, dir, "").Backups(ctx)
			for _, b = range all {
				if b.ID == out.ID && !b.Unchecked {
					return nil
				}
			}
			return fmt.Errorf("not checked: %v", err)
		})
		return b
	}
	want, err := backUp(admin.BackupRequest{})
	requireNoError(t, err)
	for range 3 { // more than may wait at once
		if b := deferred(); b.Digest != want.Digest || b.Digest == 0 || !b.IsProven() {
			t.Fatalf("%+v, want the digest %s", b, want.Digest)
		}
	}

	c.stop("a")
	c.tamperRow("a", "\x09a", "of no class")
	c.start()
	c.nodes["a"].mustSet("key")
	if _, err := backUp(admin.BackupRequest{}); err == nil {
		t.Error("a wrong row has passed the check before the upload")
	}
	c.nodes["a"].awaitAlarm(archiving.AlarmBackup, "damaged rows")
	if b := deferred(); !b.IsRejected() {
		t.Errorf("a wrong row has passed the deferred check: %+v", b)
	}
	c.nodes["a"].awaitAlarm(archiving.AlarmBackup, "--digest")
	c.stop("a")
	c.start()
	c.nodes["a"].awaitAlarm(archiving.AlarmBackup, "--digest")

	// The same backup, if a stop had ended its check.
	requireNoError(t, os.RemoveAll(filepath.Join(dir, "shop", "default", "checks")))
	for noDigest, warning := range map[bool]string{false: "rows are wrong", true: "not been checked"} {
		restored, err := builder.Run(ctx, builder.Options{
			Archive: c.openArchive(t, dir, ""), Dir: t.TempDir(), Cluster: "copy", Node: "a", NoDigest: noDigest,
		})
		if err != nil || !strings.Contains(fmt.Sprint(restored.Warnings), warning) {
			t.Errorf("want the warning %q: %+v, %v", warning, restored, err)
		}
	}
}

// heavyLogStore lists each chunk of the log as 1 GiB.
type heavyLogStore struct{ archive.Store }

func (s heavyLogStore) List(ctx context.Context, prefix, after string, fn func(archive.ObjectInfo) error) error {
	return s.Store.List(ctx, prefix, after, func(i archive.ObjectInfo) error {
		if strings.Contains(i.Key, "/log/") {
			i.Size = 1 << 30
		}
		return fn(i)
	})
}

// Rule: R36.
func TestHeavyLogBringsBackupForward(t *testing.T) { bubble.Test(t, testHeavyLogBringsBackupForward) }
func testHeavyLogBringsBackupForward(t *testing.T) {
	store := heavyLogStore{newFaultyStore(t)}
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.Archive.Store, o.Archive.Interval, o.Archive.BackupEvery = store, 100*time.Millisecond, 24*time.Second
	}, "a")
	c.start()
	lastAfterPause := func() admin.LastBackup {
		time.Sleep(3 * time.Second)
		return c.nodes["a"].group.Archiver.Status().Backup
	}
	last := lastAfterPause()
	for _, restart := range []bool{false, true} {
		if idle := lastAfterPause(); idle != last {
			t.Fatalf("a backup without writes: %+v", idle)
		}
		c.nodes["a"].mustSet("key")
		if restart {
			c.stop("a")
			c.start()
		}
		previous := last
		if last = lastAfterPause(); !last.Early || last.LSN <= previous.LSN {
			t.Fatalf("restart %t: the last backup is %+v", restart, last)
		}
	}
}
