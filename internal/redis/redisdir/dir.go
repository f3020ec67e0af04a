package redisdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"repld/internal/base/datadir"
)

// Dir is the working directory of a Redis, with the directives that name its files.
type Dir struct {
	Path                          string // absolute
	DumpName, AOFName, AOFDirName string
	AppendOnly                    bool
	// NoPreamble is aof-use-rdb-preamble no. It only names the base, which is always an RDB file.
	NoPreamble bool
	// Replicated means that peers, a token store or an archive may know newer data.
	Replicated bool
	// Purpose sums up the directives in which a store differs from a cache, in the stored form
	// "saves=BOOL maxmemory=BYTES policy=NAME".
	Purpose string
	// Umask applies to the files of a save, which backup jobs may read as another user.
	Umask fs.FileMode

	dataName string // set by Locate
	assumed  bool   // set by Open; see instance

	imported *record // of [Dir.Prepare], whose hashes save Open from reading the files again
}

func (d Dir) join(name string) string { return filepath.Join(d.Path, name) }

// Data returns the node's data directory.
func (d Dir) Data() string { return d.join(cmp.Or(d.dataName, firstDataName)) }

func (d Dir) staging() string { return d.Data() + ".importing" }
func (d Dir) marker() string  { return d.Data() + ".imported" }

// HasData reports whether the node's data directory exists and is not empty.
func (d Dir) HasData() (bool, error) {
	entries, err := os.ReadDir(d.Data())
	switch {
	case errors.Is(err, syscall.ENOTDIR):
		return false, fmt.Errorf("%w; the node keeps its data there: to choose another directory, "+
			"add --dir DIR", err)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	return len(entries) > 0, nil
}

func newest(files []file) (modified int64) {
	for _, f := range files {
		modified = max(modified, f.Modified)
	}
	return modified
}

// Pending returns the file to import before the node starts, or "" if there is none. After an
// error, the node must not start. It changes nothing.
func (d Dir) Pending() (source string, err error) {
	s, err := d.survey()
	if err != nil {
		return "", err
	}
	return d.judge(s)
}

// MoveAway returns the advice that makes the node disregard the files of Redis.
func (d Dir) MoveAway() string { return d.moveAwayWith(nil) }

// moveAwayWith also names strays, which are in the directory of the AOF.
func (d Dir) moveAwayWith(strays []string) string {
	present := []string{d.DumpName}
	// The advice is still useful if the directory cannot be read.
	parts, _ := d.aofParts()
	parts = slices.Compact(slices.Sorted(slices.Values(append(parts, strays...))))
	entries, _ := os.ReadDir(d.join(d.AOFDirName))
	switch shared := d.otherAOFs(); {
	case slices.Contains(shared, d.aofPrefix()):
	case len(shared) > 0 || len(parts) < len(entries):
		present = append(present, d.AOFName)
		present = append(present, parts...)
	default:
		present = append(present, d.AOFName, d.AOFDirName)
	}
	present = slices.DeleteFunc(present, d.isAbsent)
	// Without its files, the record would refuse the next start.
	if record := filepath.Join(filepath.Base(d.Data()), datadir.RedisFiles); !d.isAbsent(record) {
		present = append(present, record)
	}
	return fmt.Sprintf("move %s out of %s", strings.Join(present, " and "), d.Path)
}

// list returns the files of Redis, without their hashes: the snapshot, the single AOF, the rest.
func (d Dir) list() (files []file, err error) {
	if _, err := os.Stat(d.Path); err != nil {
		return nil, fmt.Errorf("dir: %w; create or mount it", err)
	}
	names := []string{d.DumpName}
	if !slices.Contains(d.otherAOFs(), d.aofPrefix()) {
		parts, err := d.aofParts()
		if err != nil {
			return nil, err
		}
		names = append(append(names, d.AOFName), parts...)
	}
	for _, name := range slices.DeleteFunc(names, d.isAbsent) {
		f, err := d.stat(name)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

func (d Dir) stat(name string) (file, error) {
	info, err := os.Stat(d.join(name))
	if err != nil {
		return file{}, err
	}
	if !info.Mode().IsRegular() {
		return file{}, fmt.Errorf("%s is not a regular file: move it away", d.join(name))
	}
	f := file{Name: name, Size: info.Size(), Modified: info.ModTime().UnixNano()}
	f.inode, err = inodeOf(d.join(name))
	return f, err
}

// isAbsent is false for a dangling link, whose volume may not be mounted.
func (d Dir) isAbsent(name string) bool {
	_, err := os.Lstat(d.join(name))
	return errors.Is(err, fs.ErrNotExist)
}
