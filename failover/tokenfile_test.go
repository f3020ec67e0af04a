package failover_test

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/failover/tokentest"
)

// lostReplyFS is shared storage whose server creates a link, crashes before replying, and receives
// the request again.
type lostReplyFS struct{ vfs.FS }

func (f lostReplyFS) Link(old, name string) error {
	if err := f.FS.Link(old, name); err != nil {
		return err
	}
	return &os.LinkError{Op: "link", Old: old, New: name, Err: syscall.EEXIST}
}

// A promotion does not conflict with itself when the answer to its link was lost, and still
// conflicts with another one.
func TestLinkWithLostReply(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open := func() *failover.FileStore {
		t.Helper()
		s, err := failover.OpenFileStore(failover.FileStoreOptions{FS: lostReplyFS{vfs.Default}, Dir: dir, Shared: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	a, b := open(), open()
	if rec, err := a.CompareAndSet(t.Context(), 0, tokentest.Next(1, "a")); err != nil || rec.Rev != 1 {
		t.Fatalf("%+v, %v", rec, err)
	}
	if rec, err := b.CompareAndSet(t.Context(), 0, tokentest.Next(1, "b")); !errors.Is(err, failover.ErrConflict) {
		t.Fatalf("%+v, %v", rec, err)
	}
}
