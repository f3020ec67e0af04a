// Package privatefs creates files and directories that only their owner can use, whatever the umask
// is. A node cannot rely on the umask, because it may run inside another program.
package privatefs

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Default is [vfs.Default], except for the modes of what it creates.
var Default vfs.FS = privateFS{vfs.Default}

type privateFS struct{ vfs.FS }

// createEmpty creates a file unless it exists. Setting the mode afterwards would be too late,
// because another user could have opened the file by then.
func createEmpty(name string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

// Create implements [vfs.FS]. An existing file is replaced and not truncated, because a checkpoint
// may have a hard link to it.
func (p privateFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	err := createEmpty(name)
	for errors.Is(err, fs.ErrExist) {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		err = createEmpty(name)
	}
	if err != nil {
		return nil, err
	}
	return p.FS.OpenReadWrite(name, category)
}

// OpenReadWrite implements [vfs.FS].
func (p privateFS) OpenReadWrite(
	name string, category vfs.DiskWriteCategory, o ...vfs.OpenOption,
) (vfs.File, error) {
	if err := createEmpty(name); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return p.FS.OpenReadWrite(name, category, o...)
}

// Lock implements [vfs.FS].
func (p privateFS) Lock(name string) (io.Closer, error) {
	if err := createEmpty(name); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return p.lock(name)
}

// MkdirAll implements [vfs.FS].
func (p privateFS) MkdirAll(dir string, mode fs.FileMode) error {
	return p.FS.MkdirAll(dir, mode&0o700)
}

// Unwrap implements [vfs.FS].
func (p privateFS) Unwrap() vfs.FS { return p.FS }
