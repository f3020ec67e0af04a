package builder

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"repld/internal/archive"
	"repld/internal/base/datadir"
)

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
	if err != nil {
		t.Fatal(err)
	}
}

func wantFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s holds %q (%v), want %q", path, got, err, want)
	}
}

// R23: a forced restore that fails leaves the node's data in place, and no marker beside it.
func TestFailedRestoreKeepsData(t *testing.T) {
	empty, err := archive.Open(t.Context(), archive.Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "data")
	writeFile(t, filepath.Join(dir, "identity"), "own")
	for range 2 {
		_, err := Run(t.Context(), Options{Archive: empty, Of: "shop", Cluster: "new", Node: "a", Dir: dir, Force: true})
		if !errors.Is(err, archive.ErrNotFound) {
			t.Fatalf("restore without a backup: %v", err)
		}
		if got := names(t, dir); !slices.Equal(got, []string{"LOCK", "identity"}) {
			t.Fatalf("the directory holds %q", got)
		}
		wantFile(t, filepath.Join(dir, "identity"), "own")
	}
}

// R23: data that an operator put beside the marker is moved aside, and overwrites nothing there.
func TestRepeatedRestoreKeepsData(t *testing.T) {
	for _, duringMove := range []bool{false, true} {
		r := &restorer{Options: Options{Dir: filepath.Join(t.TempDir(), "data"), Group: "default"}}
		earlier := t.TempDir()
		writeFile(t, filepath.Join(earlier, "identity"), "moved earlier")
		writeFile(t, r.path("identity"), "put back")
		writeFile(t, r.path(datadir.Restoring, datadir.Groups, "partial"), "")
		if duringMove {
			writeFile(t, r.path(datadir.Restoring, moveTargetFile), earlier)
		}
		if err := errors.Join(r.createStaging(), r.vacateDataDir()); err != nil {
			t.Fatal(err)
		}
		wantFile(t, filepath.Join(r.result.Aside, "identity"), "put back")
		wantFile(t, filepath.Join(earlier, "identity"), "moved earlier")
	}
}
