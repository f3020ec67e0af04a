//go:build !portable

package privatefs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestLockSurvivesAnotherOpenOfItsFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "LOCK")
	lock, err := Default.Lock(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.ReadFile(name); err != nil {
		t.Fatal(err)
	}
	for _, fs := range []vfs.FS{Default, vfs.Default} {
		if _, err := fs.Lock(name); err == nil {
			t.Fatalf("%T got the lock too", fs)
		}
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	if lock, err = Default.Lock(name); err != nil || lock.Close() != nil {
		t.Fatal(err)
	}
}
