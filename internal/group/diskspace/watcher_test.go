package diskspace

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// sparseFS is a file system that accepts preallocation but reserves no blocks, like ZFS.
type sparseFS struct{ vfs.FS }

type sparseFile struct{ vfs.File }

func (s sparseFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := s.FS.Create(name, c)
	return sparseFile{f}, err
}

func (sparseFile) Preallocate(_, _ int64) error { return nil }

// The reserve occupies its blocks even if preallocation has no effect, because deleting it must
// free space.
func TestReserveHasItsBlocks(t *testing.T) {
	const reserve = 3 << 19
	for name, fs := range map[string]vfs.FS{"allocated": vfs.Default, "written": sparseFS{vfs.Default}} {
		w := New(Options{FS: fs, Dir: t.TempDir(), Reserve: reserve, Logger: slog.New(slog.DiscardHandler)})
		if err := w.createReserve(); err != nil {
			t.Fatal(err)
		}
		var st unix.Stat_t
		if err := unix.Stat(w.reservePath(), &st); err != nil || st.Blocks*512 < reserve {
			t.Errorf("%s: the reserve holds %d of %d bytes, %v", name, st.Blocks*512, reserve, err)
		}
	}
}
