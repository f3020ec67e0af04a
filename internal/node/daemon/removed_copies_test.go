package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/config"
)

func TestMoveKeepsEarlierCopies(t *testing.T) {
	c := new(config.Config)
	c.Group, c.Data = "g1", filepath.Join(t.TempDir(), "group-g1")
	for _, content := range []string{"first", "second"} {
		if err := errors.Join(os.MkdirAll(filepath.Join(c.Data, content), 0o700), setCopyAside(vfs.Default, c)); err != nil {
			t.Fatal(err)
		}
	}
	unproven := errors.New("no proof")
	err := deleteLatestCopy(c, func(string) error { return unproven })
	if _, gone := os.Stat(filepath.Join(c.RemovedDir(), latestCopy, "second")); !errors.Is(err, unproven) || gone != nil {
		t.Fatalf("without a proof: got %v, and %v", err, gone)
	}
	// The power failed during an earlier deletion.
	if err := os.MkdirAll(filepath.Join(c.RemovedDir(), "deleting", "rest"), 0o700); err != nil {
		t.Fatal(err)
	}
	for range 2 { // a move can be repeated
		if err := deleteLatestCopy(c, func(string) error { return nil }); err != nil {
			t.Fatal(err)
		}
		left, err := filepath.Glob(filepath.Join(c.RemovedDir(), "*", "*"))
		if err != nil || len(left) != 1 || filepath.Base(left[0]) != "first" {
			t.Fatalf("got %v, %v; want only the first copy", left, err)
		}
	}
}
