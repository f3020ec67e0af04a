package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// share is the directory of an archive, whose content a test can exchange in one step.
type share struct {
	t    *testing.T
	path string // a symbolic link
}

func newShare(t *testing.T) share {
	s := share{t, filepath.Join(t.TempDir(), "mount")}
	s.show(t.TempDir())
	return s
}

// show makes dir the content, and returns the former one.
func (s share) show(dir string) (former string) {
	former, _ = os.Readlink(s.path) // there is none at first
	if err := errors.Join(os.Symlink(dir, s.path+".new"), os.Rename(s.path+".new", s.path)); err != nil {
		s.t.Fatal(err)
	}
	return former
}

func (s share) snapshot() string {
	synctest.Wait()
	dir := s.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(s.path)); err != nil {
		s.t.Fatal(err)
	}
	return dir
}

func (s share) configure(_ string, o *Options) {
	o.Archive.URL, o.Archive.Interval = "file://"+s.path, time.Second
}

// awaitRestorable waits until a restore reaches the end of the node's log, and no alarm remains.
func (s share) awaitRestorable(m *testNode) {
	s.t.Helper()
	end := m.logEnd()
	m.waitArchived(s.t, end.LSN)
	m.awaitAlarm(archiving.AlarmArchive, "")
	store, err := archive.OpenStore("file://" + s.path)
	if err != nil {
		s.t.Fatal(err)
	}
	if got := restoreLatest(s.t, store).Position; got.LSN < end.LSN {
		s.t.Fatalf("a restore ends at %s, the log at %s", got, end)
	}
}

// startSingle starts a node a, which archives a write.
func (s share) startSingle(more func(*Options)) *cluster {
	c := newCluster(s.t, 0, func(name string, o *Options) {
		s.configure(name, o)
		more(o)
	}, "a")
	a := c.startAlone("a")
	a.mustSet("first")
	a.waitArchived(s.t, a.logEnd().LSN)
	return c
}

// R26: a node begins no second archive in an empty mount point, and both remedies work.
func TestUnmountedArchiveIsNotBegunAgain(t *testing.T) {
	for _, remedy := range []string{"mount its share", "backup create --allow-data-loss"} {
		bubble.Run(t, remedy, func(t *testing.T) {
			s := newShare(t)
			c := s.startSingle(func(*Options) {})
			c.stop("a")
			mounted := s.show(t.TempDir())
			a := c.startAlone("a")
			a.mustSet("second")
			a.awaitAlarm(archiving.AlarmArchive, remedy)
			_, err := admin.Backup.Run(t.Context(), a.api(), admin.BackupRequest{}, ignore)
			if files, _ := os.ReadDir(s.path); err == nil || len(files) > 0 {
				t.Fatalf("the mount point has %v after a backup: %v", files, err)
			}
			if remedy == "mount its share" {
				s.show(mounted)
			} else if _, err := admin.Backup.Run(t.Context(), a.api(), admin.BackupRequest{AllowDataLoss: true}, ignore); err != nil {
				t.Fatal(err)
			}
			s.awaitRestorable(a)
		})
	}
}

// R26: the same holds for a standby that has never written to the archive.
func TestSuccessorDoesNotBeginUnmountedArchive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newShare(t)
		c := startThreeNodes(t, s.configure)
		c.nodes["a"].mustSet("first")
		c.nodes["a"].waitArchived(t, c.nodes["a"].logEnd().LSN)
		synctest.Sleep(2 * time.Minute)
		c.stop("b")
		s.show(t.TempDir())
		c.start("b")
		c.waitSettled("a")
		c.promote("b")
		c.nodes["b"].awaitAlarm(archiving.AlarmArchive, "mount its share")
	})
}

// R26: and for a node that has never had the share.
func TestNodeWithoutShareDoesNotBeginArchive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newShare(t)
		mountPoint, err := archive.OpenStore("file://" + t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		c := startThreeNodes(t, func(name string, o *Options) {
			if s.configure(name, o); name == "b" {
				o.Archive.Store = mountPoint
			}
		})
		c.nodes["a"].mustSet("first")
		synctest.Sleep(2 * time.Minute)
		c.promote("b")
		c.nodes["b"].awaitAlarm(archiving.AlarmArchive, "mount its share")
	})
}

// R11: an empty node waits while it cannot write the directory of its archive.
func TestEmptyNodeWaitsForUnwritableArchive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const unwritable = "/proc/self/fdinfo" // also for root
		if _, err := os.Stat(unwritable); err != nil {
			testenv.Unsupported(t, "procfs", "%v", err)
		}
		s := newShare(t)
		c := s.startSingle(func(*Options) {})
		c.stop("a")
		c.disks["a"] = vfs.NewMem()
		mounted := s.show(unwritable)
		a := c.startAlone("a")
		a.waitForAlarmText("not mounted")
		s.show(mounted)
		a.waitForAlarmText("the archive holds data")
		s.show(t.TempDir())
		a.mustSet("new")
	})
}

// R26: what an archive has lost by going back to an older copy is archived again, or else a backup
// closes the gap.
func TestOlderCopyOfArchiveIsCompleted(t *testing.T) {
	for _, when := range []string{"writing", "idle", "stopped"} {
		for _, trimmed := range []bool{false, true} {
			bubble.Run(t, fmt.Sprintf("%s trimmed=%t", when, trimmed), func(t *testing.T) {
				completeOlderCopy(t, when, trimmed)
			})
		}
	}
}

func completeOlderCopy(t *testing.T, when string, trimmed bool) {
	s := newShare(t)
	c := s.startSingle(func(o *Options) {
		o.WAL.SegmentSize, o.WAL.Retain, o.WAL.TrimEvery, o.WAL.Codec = 64<<10, 64<<10, time.Second, "none"
	})
	a := c.nodes["a"]
	a.backup(t)
	older, copied := s.snapshot(), a.logEnd().LSN
	for more := true; more; more = trimmed && a.logStart().LSN <= copied {
		a.mustPut(t, "lost", strings.Repeat("x", 16<<10))
		a.waitArchived(t, a.logEnd().LSN)
	}
	lost := a.backup(t)
	switch when {
	case "writing":
		s.show(older)
		a.mustSet("later")
	case "idle":
		s.show(older)
		synctest.Sleep(70 * time.Second)
	case "stopped":
		c.stop("a")
		s.show(older)
		a = c.startAlone("a")
		a.mustSet("later")
	}
	s.awaitRestorable(a)
	if got := a.group.Archiver.Status().Backup; !trimmed && got.LSN >= lost.Position.LSN {
		t.Errorf("the status shows the lost backup: %+v", got)
	}
}

// The last chunk of an idle node may expire, and is not archived again.
func TestExpiredEndOfLogIsNotLost(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newShare(t)
		c := s.startSingle(func(*Options) {})
		c.nodes["a"].backup(t) // one that retention keeps without its log
		c.nodes["a"].mustSet("second")
		c.nodes["a"].waitArchived(t, c.nodes["a"].logEnd().LSN)
		c.nodes["a"].backup(t)
		if err := os.RemoveAll(filepath.Join(s.path, "shop/default/log")); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(3 * time.Minute)
		if found, err := c.openArchive(t, s.path, "").HasChunks(t.Context()); found || err != nil {
			t.Errorf("the archive has log again: %t, %v", found, err)
		}
	})
}
