package snapshot

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
)

// limitedDisk reports a given free space.
type limitedDisk struct {
	vfs.FS
	free uint64
}

func (d *limitedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free}, nil
}

func TestTransferNeedsSpace(t *testing.T) {
	files := fileContents{"000001.sst": strings.Repeat("a", 600), "000002.sst": strings.Repeat("b", 400)}
	disk := &limitedDisk{FS: vfs.NewMem()}
	r := NewReceiver(disk, "g/incoming")
	r.Leave(50)
	step := func(free uint64, want error, do func() error) {
		t.Helper()
		disk.free = free
		err := do()
		kept, unknown := durable.Exists(disk, "g/incoming")
		if !errors.Is(err, want) || unknown != nil || kept != (want == nil) {
			t.Fatalf("with %d bytes free: got %v, want %v, and the files only then", free, err, want)
		}
	}
	start := func() error { _, err := r.Begin(t.Context(), files.manifest("s1")); return err }
	file := func(name string) func() error {
		return func() error { return errors.Join(send(r, name, files[name]), r.Wait()) }
	}
	step(1149, ErrNoSpace, start)
	step(1150, nil, start)
	step(1050, nil, file("000001.sst"))
	step(550, nil, start) // a resumed transfer needs only the rest
	step(449, ErrNoSpace, file("000002.sst"))
}
