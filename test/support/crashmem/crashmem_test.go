//go:build integration

package crashmem

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestCloneInUse would deadlock with an unwrapped MemFS.
func TestCloneInUse(t *testing.T) {
	fs := New()
	ended := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 5000 && err == nil; i++ {
			err = useOnce(fs)
		}
		ended <- err
	}()
	for len(ended) == 0 {
		fs.CrashClone(vfs.CrashCloneCfg{})
	}
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
}

func useOnce(fs vfs.FS) error {
	lock, err := fs.Lock("lock")
	if err != nil {
		return err
	}
	if err := errors.Join(fs.Link("lock", "link"), lock.Close()); err != nil {
		return err
	}
	f, err := fs.ReuseForWrite("link", "reused", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return f.Close()
}
