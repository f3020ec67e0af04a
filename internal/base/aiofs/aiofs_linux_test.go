//go:build !portable

package aiofs

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// Concurrent syncs of many files all complete, each with its own result.
func TestSyncData(t *testing.T) {
	if s := acquireSyncer(); s == nil {
		t.Log("this kernel has no AIO: what follows is fdatasync")
	} else {
		s.release()
	}
	fs := New(vfs.Default)
	dir := t.TempDir()
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			path := filepath.Join(dir, string(rune('a'+i)))
			f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Error(err)
				return
			}
			for range 20 {
				if _, err := f.Write([]byte("x")); err != nil {
					t.Error(err)
				}
				if err := f.SyncData(); err != nil {
					t.Error(err)
				}
			}
			if err := f.Close(); err != nil {
				t.Error(err)
			}
			if b, err := os.ReadFile(path); err != nil || len(b) != 20 {
				t.Errorf("%d bytes, %v", len(b), err)
			}
		})
	}
	all.Wait()
	if n := len(syncerPool.list); n > 8 {
		t.Errorf("%d syncers for 8 files", n)
	}
}

// Syncing a closed file or a pipe returns an error.
func TestSyncFails(t *testing.T) {
	f, err := New(vfs.Default).OpenReadWrite(filepath.Join(t.TempDir(), "x"), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := f.SyncData(); !errors.Is(err, unix.EBADF) {
		t.Errorf("closed file: %v", err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if s := acquireSyncer(); s != nil {
		if done, err := s.sync(w.Fd()); done {
			t.Errorf("pipe: %v", err) // falls back to fdatasync
		}
	}
}

// Files of an in-memory file system are not wrapped.
func TestMemory(t *testing.T) {
	f, err := New(vfs.NewMem()).Create("x", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, ok := f.(*aioFile); ok {
		t.Error("a file in memory is synced by the kernel")
	}
	if err := f.SyncData(); err != nil {
		t.Error(err)
	}
}
