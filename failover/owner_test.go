package failover

import (
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestOwnerFormat(t *testing.T) {
	s, err := OpenFileStore(FileStoreOptions{Dir: "testdata/owned", Shared: true})
	if err != nil {
		t.Fatal(err)
	}
	want := Owner{Name: "shop/default", History: "25ZTSIOFLKKLDPD3ULMAIPZEBK"}
	if got, err := s.Owner(t.Context()); got != want || err != nil {
		t.Fatalf("owner %+v, %v", got, err)
	}
}

type remountedFS struct {
	vfs.FS
	readOnly bool
}

func (f *remountedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if f.readOnly {
		return nil, syscall.EROFS
	}
	return f.FS.Create(name, category)
}

// A shared folder that is read-only for a while fails the promotion, not the node.
func TestSharedFolderReadOnly(t *testing.T) {
	files := &remountedFS{FS: vfs.NewMem(), readOnly: true}
	s, err := OpenFileStore(FileStoreOptions{FS: files, Dir: "/", Shared: true})
	if err != nil {
		t.Fatal(err)
	}
	first := Record{Epoch: 1, Holder: "a"}
	if _, err := s.CompareAndSet(t.Context(), 0, first); err == nil || errors.Is(err, ErrFailed) {
		t.Fatalf("read-only: %v", err)
	}
	files.readOnly = false
	if _, err := s.CompareAndSet(t.Context(), 0, first); err != nil {
		t.Fatal(err)
	}
}
