package builder

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/base/datadir"
)

// names lists a folder.
func names(t *testing.T, dir string) (all []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

// A restore treats a volume with only lost+found as empty. It moves existing data next to the
// directory or, if that is impossible, into a subdirectory. An interrupted move loses nothing.
func TestRestoreDirectory(t *testing.T) {
	t.Parallel()
	prepare := func(dir string, force bool) (*restorer, error) {
		r := &restorer{Options: Options{Dir: dir, Group: "default", Force: force}, began: time.Now()}
		lock, err := r.lockAndPrepareDir()
		if err == nil {
			err = errors.Join(r.vacateDataDir(), os.RemoveAll(r.path(datadir.Staging)), lock.Close())
		}
		return r, err
	}
	long := strings.Repeat("x", 240) // makes a sibling's name too long
	for _, tc := range []struct {
		name, dir string
		inside    bool
	}{{"beside", "data", false}, {"within", long, true}} {
		t.Run(tc.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), tc.dir)
			if err := os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700); err != nil {
				t.Fatal(err)
			}
			if _, err := prepare(dir, false); err != nil {
				t.Fatalf("a new volume: %v", err)
			}
			if err := os.RemoveAll(filepath.Join(dir, datadir.Restoring)); err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{"groups", "identity"} {
				if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := prepare(dir, false); !errors.Is(err, ErrNotEmpty) {
				t.Fatalf("over data: %v", err)
			}
			r, err := prepare(dir, true)
			if err != nil {
				t.Fatal(err)
			}
			aside := r.result.Aside
			if got := names(t, aside); !slices.Equal(got, []string{"groups", "identity"}) || (filepath.Dir(aside) == dir) != tc.inside {
				t.Fatalf("moved to %s: %q", aside, got)
			}
			// Simulate a kill between the two moves, and a rerun without --force.
			if err := errors.Join(os.Rename(filepath.Join(aside, "identity"), filepath.Join(dir, "identity")), os.WriteFile(filepath.Join(dir, datadir.Restoring, moveTargetFile), []byte(aside), 0o600)); err != nil {
				t.Fatal(err)
			}
			if r, err = prepare(dir, false); err != nil || r.result.Aside != aside {
				t.Fatalf("moved to %s, and then to %s: %v", aside, r.result.Aside, err)
			}
			if _, err = prepare(dir, false); err != nil { // and once more, when all was moved
				t.Fatal(err)
			}
			want := []string{"LOCK", "lost+found", datadir.Restoring}
			if tc.inside {
				want = []string{"LOCK", filepath.Base(aside), "lost+found", datadir.Restoring}
			}
			if got := names(t, aside); !slices.Equal(got, []string{"groups", "identity"}) || !slices.Equal(names(t, dir), want) {
				t.Fatalf("%q was moved, left are %q", got, names(t, dir))
			}
		})
	}
}
