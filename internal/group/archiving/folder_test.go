package archiving

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
)

func TestGoldenFolder(t *testing.T) {
	const path = "../../../test/golden/archive-folder/" + datadir.ArchiveFolder
	for url, want := range map[string]bool{"file:///backup/repld": true, "file:///backup/repld/encrypted": false} {
		if got := namesFolder(vfs.Default, path, url); got != want {
			t.Errorf("the file names %s: %t", url, got)
		}
	}
}
