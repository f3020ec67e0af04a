package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/test/support/testenv"
	"repld/wal"
)

// Restored files are readable only by their owner, like those that a node writes, regardless of the
// umask.
func TestRestoredModes(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	state, store, dir := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "restored")
	s, err := kv.Open(kv.Options{Dir: state, CacheBytes: 8 << 20, MemTableBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + store, Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	src := archive.BackupSource{FS: vfs.Default, Dir: state, Node: "a"}
	entries, err := os.ReadDir(state)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		i, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		src.Files = append(src.Files, archive.File{Name: e.Name(), Size: i.Size()})
	}
	if _, err := ar.CreateBackup(t.Context(), src, nil); err != nil {
		t.Fatal(err)
	}
	if out, said, code := replctl(t, "restore", dir, "--from", "file://"+store, "--of", "shop", "--as", "shop-2", "--node", "a", "--latest"); code != exitOK {
		t.Fatalf("exit %d: %s%s", code, out, said)
	}
	files := 0
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		i, err := d.Info()
		if err == nil && i.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %s", path, i.Mode())
		}
		files++
		return err
	})
	if err != nil || files < 10 {
		t.Fatalf("%d files: %v", files, err)
	}
}

// R26: a restore covers every group, or keeps a node from starting without one.
func TestRestoreGroups(t *testing.T) {
	testenv.Long(t)
	url := "file://" + t.TempDir()
	for _, group := range []string{"default", "orders", "orders-eu"} {
		ar, err := archive.Open(t.Context(), archive.Options{URL: url, Cluster: "shop", Group: group, Create: true})
		if err != nil {
			t.Fatal(err)
		}
		f, err := wal.EncodeFrame(wal.Position{}, wal.FrameOptions{Epoch: 1, Time: time.Now()}, []wal.Record{{Kind: wal.KindMark}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ar.PutFrames(t.Context(), []*wal.Frame{f}); err != nil {
			t.Fatal(err)
		}
	}
	run := func(want int, dir string, flags ...string) string {
		t.Helper()
		out, said, code := replctl(t, append([]string{"restore", dir, "--from", url, "--of", "shop", "--as", "shop-2", "--node", "a"}, flags...)...)
		if code != want {
			t.Fatalf("%v: exit %d, want %d: %s%s", flags, code, want, out, said)
		}
		return out
	}
	expect := func(dir string, paths map[string]bool) {
		t.Helper()
		for path, want := range paths {
			if _, err := os.Stat(filepath.Join(dir, path)); (err == nil) != want {
				t.Errorf("%s: %v, want it to exist: %v", path, err, want)
			}
		}
	}
	all, one := t.TempDir(), t.TempDir()
	run(exitOK, all, "--latest")
	expect(all, map[string]bool{
		"groups/default/state": true, "group-orders/groups/orders/state": true, "group-orders-eu/groups/orders-eu/state": true,
		"restoring": false, "group-orders/restoring": false, "group-orders-eu/restoring": false,
	})
	run(exitRefused, all, "--latest")
	// A restore that stops after the first group leaves no former data that would serve beside it.
	lock, err := vfs.Default.Lock(filepath.Join(all, "group-orders-eu", "LOCK"))
	if err != nil {
		t.Fatal(err)
	}
	run(exitError, all, "--latest", "--force")
	expect(all, map[string]bool{
		"restoring": false, "group-orders/restoring": false, "group-orders-eu/restoring": true, "group-orders-eu/groups": true,
	})
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	run(exitOK, all, "--latest", "--force")
	expect(all, map[string]bool{"group-orders-eu/restoring": false})
	// Scripts for release 0.3.0 restore the other groups next.
	run(exitOK, filepath.Join(all, "group-orders"), "--latest", "--group", "orders")

	// A group that was restored on purpose is kept, and until then the others do not start.
	separate := t.TempDir()
	run(exitOK, filepath.Join(separate, "group-orders"), "--to-lsn", "1", "--group", "orders")
	expect(separate, map[string]bool{"restoring": true, "group-orders-eu/restoring": true})
	run(exitOK, separate, "--latest", "--force")
	expect(separate, map[string]bool{
		"restoring": false, "group-orders-eu/restored-with-node": true, "group-orders/restored-with-node": false,
	})

	if out := run(exitOK, one, "--to-lsn", "1"); !strings.Contains(out, "group orders was not restored") {
		t.Errorf("the output does not name the group: %s", out)
	}
	expect(one, map[string]bool{"groups/default/state": true, "group-orders/restoring": true})
	run(exitOK, filepath.Join(one, "group-orders"), "--latest", "--group", "orders")
	expect(one, map[string]bool{"group-orders/restoring": false, "group-orders-eu/restoring": true})

	// Former data of a group that is left out does not serve, unless the operator names one group.
	former := t.TempDir()
	run(exitOK, former, "--latest")
	run(exitOK, former, "--to-lsn", "1", "--force", "--group", "default")
	expect(former, map[string]bool{"group-orders/restoring": false})
	run(exitOK, former, "--to-lsn", "1", "--force")
	expect(former, map[string]bool{"restoring": false, "group-orders/restoring": true, "group-orders/groups/orders/state": true})
}
