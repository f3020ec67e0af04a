package purge

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// R38: only a directory that no node can be using gets a command that deletes it.
func TestDirectoriesBesideTheData(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"data", "data.old", "data.2", "data-2"} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "identity"), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := &step{Service: New(Options{Node: "a", FS: vfs.Default})}
	if err := s.listDataDir("data"); err != nil {
		t.Fatal(err)
	}
	if left := s.out.Remains; len(left) != 1 || filepath.Base(left[0].Command[2]) != "data.old" {
		t.Errorf("remains: %+v", left)
	}
	if got := fmt.Sprint(s.out.Notes); got != "[data.2 on a is not examined]" {
		t.Errorf("notes: %s", got)
	}
}
