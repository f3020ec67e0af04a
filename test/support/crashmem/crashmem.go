// Package crashmem provides an in-memory file system that can be cloned at any time to simulate a
// power loss.
package crashmem

import (
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS wraps Pebble's crashable MemFS so that it can be cloned while in use. In Pebble v2.1.7, three
// MemFS methods take a read lock recursively, which deadlocks with a concurrent clone.
type FS struct {
	*vfs.MemFS
	mu sync.Mutex // serializes CrashClone with those three methods
}

// New returns an empty FS.
func New() *FS { return &FS{MemFS: vfs.NewCrashableMem()} }

// CrashClone returns the file system as a power loss would leave it.
func (f *FS) CrashClone(cfg vfs.CrashCloneCfg) *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &FS{MemFS: f.MemFS.CrashClone(cfg)}
}

// Link implements vfs.FS.
func (f *FS) Link(old, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.MemFS.Link(old, name)
}

// Lock implements vfs.FS.
func (f *FS) Lock(name string) (io.Closer, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.MemFS.Lock(name)
}

// ReuseForWrite implements vfs.FS.
func (f *FS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.MemFS.ReuseForWrite(old, name, category)
}
