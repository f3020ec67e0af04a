//go:build !portable

package aiofs

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// New wraps fs so that its files use asynchronous syncs. This requires operating system files, as
// in vfs.Default; files without a descriptor are returned unchanged.
func New(fs vfs.FS) vfs.FS { return aioFS{fs} }

type aioFS struct{ vfs.FS }

// Create implements vfs.FS.
func (fs aioFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	return wrap(f), err
}

// OpenReadWrite implements vfs.FS.
func (fs aioFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	return wrap(f), err
}

// ReuseForWrite implements vfs.FS.
func (fs aioFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(old, name, c)
	return wrap(f), err
}

// Unwrap implements vfs.FS.
func (fs aioFS) Unwrap() vfs.FS { return fs.FS }

func wrap(f vfs.File) vfs.File {
	if f == nil || f.Fd() == vfs.InvalidFd {
		return f
	}
	return &aioFile{File: f}
}

type aioFile struct {
	vfs.File
	direct directWriter
}

// SyncData implements vfs.File.
func (f *aioFile) SyncData() error {
	s := acquireSyncer()
	if s == nil {
		return f.File.SyncData()
	}
	done, err := s.sync(f.Fd())
	if !done {
		return f.File.SyncData()
	}
	return err
}

// Write implements vfs.File.
func (f *aioFile) Write(b []byte) (int, error) {
	f.direct.invalidate()
	return f.File.Write(b)
}

// WriteAt implements vfs.File.
func (f *aioFile) WriteAt(b []byte, off int64) (int, error) {
	f.direct.invalidate()
	return f.File.WriteAt(b, off)
}

// Close implements vfs.File.
func (f *aioFile) Close() error { return errors.Join(f.direct.close(), f.File.Close()) }
