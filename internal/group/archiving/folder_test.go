package archiving

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
)

func TestGoldenFolder(t *testing.T) {
	stored, err := readFolder(vfs.Default, "../../../test/golden/archive-folder/"+datadir.ArchiveFolder)
	if err != nil {
		t.Fatal(err)
	}
	for url, want := range map[string]bool{
		"file:///backup/repld": true, "file:///backup/repld/": true,
		"file:///backup/repld/encrypted": false, "s3://backup/repld": false,
	} {
		if got := folderOf(url) == stored; got != want {
			t.Errorf("the file names %s: %t", url, got)
		}
	}
}
