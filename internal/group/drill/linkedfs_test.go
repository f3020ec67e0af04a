package drill

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
)

// The tables of a fork cannot be written.
func TestLinkedFS(t *testing.T) {
	mem := vfs.NewMem()
	f, err := mem.Create("live.sst", vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.Write([]byte("rows"))
	}
	if err == nil {
		err = f.Close()
	}
	if err == nil {
		err = mem.Link("live.sst", "fork.sst")
	}
	if err != nil {
		t.Fatal(err)
	}
	fs := linkedFS{mem}
	if _, err := fs.OpenReadWrite("fork.sst", vfs.WriteCategoryUnspecified); err == nil {
		t.Error("a linked table was opened for writing")
	}
	if _, err := fs.ReuseForWrite("fork.sst", "other.sst", vfs.WriteCategoryUnspecified); err == nil {
		t.Error("a linked table was used again")
	}
	f, err = fs.Create("fork.sst", vfs.WriteCategoryUnspecified)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, err := durable.ReadFile(mem, "live.sst", 10); err != nil || string(got) != "rows" {
		t.Errorf("the live table holds %q, %v", got, err)
	}
}
