package purge

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// R38: a directory that a node may be using is named, but gets no command that deletes it.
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
	left := s.out.Remains
	if len(left) != 1 || !strings.HasPrefix(left[0].What, "data.old ") || left[0].Command[0] == "rm" {
		t.Errorf("remains: %+v", left)
	}
	if got := fmt.Sprint(s.out.Notes); got != "[data.2 on a is not examined]" {
		t.Errorf("notes: %s", got)
	}
}
