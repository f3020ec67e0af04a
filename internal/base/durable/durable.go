// Package durable reads and durably writes small files. Creating, renaming or removing a file is
// durable only after its directory has been synced with [SyncDir].
package durable

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrTooLarge is wrapped by the error from [ReadFile] if a file exceeds the limit.
var ErrTooLarge = errors.New("file is too large")

// WriteFile creates a file with contents b and syncs it. It does not sync the directory, and a
// crash may leave a partial file; use [ReplaceFile] for an atomic update. Like a vfs.File, it may
// modify b.
func WriteFile(fs vfs.FS, path string, b []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	_, err = f.Write(b)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// ReplaceFile atomically and durably replaces a small file. After a crash, the file has either its
// old contents or b.
func ReplaceFile(fs vfs.FS, path string, b []byte) error {
	next := path + ".new"
	if err := WriteFile(fs, next, b); err != nil {
		return err
	}
	if err := fs.Rename(next, path); err != nil {
		return fmt.Errorf("replace %s: %w", path, err)
	}
	return SyncDir(fs, fs.PathDir(path))
}

// Exists reports whether path exists. An error means that this is unknown, and must not be taken
// for absence.
func Exists(fs vfs.FS, path string) (bool, error) {
	_, err := fs.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// ReadFile reads a file of at most limit bytes.
func ReadFile(fs vfs.FS, path string, limit int64) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if int64(len(b)) > limit {
		return nil, fmt.Errorf("read %s: %w: want at most %d bytes", path, ErrTooLarge, limit)
	}
	return b, nil
}

// SyncDir makes the entries of a directory durable.
func SyncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("open directory %s: %w", dir, err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

// MakeDir durably creates a directory and any missing parents.
func MakeDir(fs vfs.FS, dir string) error {
	parent := fs.PathDir(dir)
	if parent != dir && parent != "." {
		if _, err := fs.Stat(parent); err != nil {
			if err := MakeDir(fs, parent); err != nil {
				return err
			}
		}
	}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create directory %s: %w", dir, err)
	}
	return SyncDir(fs, parent)
}

// RemoveOthers deletes the entries of dir that keep does not accept. It does not sync dir.
func RemoveOthers(fs vfs.FS, dir string, keep func(name string) bool) error {
	names, err := fs.List(dir)
	for _, name := range slices.DeleteFunc(names, keep) {
		err = errors.Join(err, fs.RemoveAll(fs.PathJoin(dir, name)))
	}
	return err
}

// Rename renames a file or directory durably.
func Rename(fs vfs.FS, from, to string) error {
	if err := fs.Rename(from, to); err != nil {
		return err
	}
	if err := SyncDir(fs, fs.PathDir(to)); err != nil || fs.PathDir(from) == fs.PathDir(to) {
		return err
	}
	return SyncDir(fs, fs.PathDir(from))
}

// RemoveWhole deletes a directory under the name trash, so that a crash leaves no part of it.
func RemoveWhole(fs vfs.FS, dir, trash string) error {
	if err := Rename(fs, dir, trash); err != nil {
		return err
	}
	return fs.RemoveAll(trash)
}

// DirBytes returns the size of the files in dir. What cannot be measured does not count.
func DirBytes(fs vfs.FS, dir string) (bytes int64) {
	names, _ := fs.List(dir)
	for _, name := range names {
		if info, err := fs.Stat(fs.PathJoin(dir, name)); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}
