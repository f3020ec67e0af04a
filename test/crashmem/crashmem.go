// Package crashmem is a disk in memory of which a test can take, at any moment, what a power cut would leave.
package crashmem

import (
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is Pebble's crashable MemFS, safe to clone while it is in use. Three methods of that one (v2.1.7) take for reading a lock that they hold for reading already, and a clone that
// asks for it in between leaves both waiting for ever.
type FS struct {
	*vfs.MemFS
	mu sync.Mutex // keeps clones away from those three
}

// New returns an empty one.
func New() *FS { return &FS{MemFS: vfs.NewCrashableMem()} }

// CrashClone is what a power cut would leave now.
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
