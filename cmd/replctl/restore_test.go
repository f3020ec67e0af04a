package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/kv"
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
