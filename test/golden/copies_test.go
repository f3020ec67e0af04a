package golden

import (
	"os"
	"path/filepath"
	"testing"

	"repld/internal/archive"
)

// TestArchiveCopies replaces an object of the archive of 1.0 by a damaged and an intact copy.
func TestArchiveCopies(t *testing.T) {
	const object = "5b828bcab84253422a7a2be8352adc998d4a7b218a1435fda4b38d07f294a558"
	dir, _ := copyGolden(t, "archive")
	at := func(name string) string { return filepath.Join(dir, "golden", "default", name) }
	for _, prefix := range []string{"copies/", "notes/damaged-"} {
		path := at(prefix + object + ".00000001")
		must(t, os.Mkdir(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, nil, 0o600))
	}
	must(t, os.Rename(at("objects/5b/"+object), at("copies/"+object+".00000002")))
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + dir, Cluster: "golden"})
	must(t, err)
	_, err = ar.Check(t.Context(), true, nil)
	must(t, err)
	if notes, err := ar.Notes(t.Context()); err != nil || !notes.Damaged[object+".00000001"] {
		t.Errorf("%+v, %v", notes, err)
	}
}
