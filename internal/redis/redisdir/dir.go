package redisdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Dir is the working directory of a Redis, with the directives that name its files.
type Dir struct {
	Path                          string // absolute
	DumpName, AOFName, AOFDirName string
	AppendOnly                    bool
	// Replicated means that peers, a token store or an archive may know newer data.
	Replicated bool
}

func (d Dir) join(name string) string { return filepath.Join(d.Path, name) }

// Data returns the node's data directory.
func (d Dir) Data() string { return d.join("repld") }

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

// LastWritten returns the time of the newest file of Redis, and whether any may exist.
func (d Dir) LastWritten() (written time.Time, exist bool) {
	files, err := d.list()
	return time.Unix(0, newest(files)), err != nil || len(files) > 0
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

const watchInterval = 5 * time.Second

// AwaitConflict returns the error that the next start would get, once a Redis has written its files
// beside the running node. No lock prevents that. It returns nil when ctx ends.
func (d Dir) AwaitConflict(ctx context.Context) error {
	var checked []file
	for tick := time.Tick(watchInterval); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
		}
		files, err := d.list()
		if err != nil || slices.Equal(files, checked) { // Pending may have to read them
			continue
		}
		checked = files
		if _, err := d.Pending(); err != nil {
			return err
		}
	}
}

// MoveAway returns the advice that makes the node disregard the files of Redis.
func (d Dir) MoveAway() string {
	present := slices.DeleteFunc([]string{d.DumpName, d.AOFName, d.AOFDirName}, d.isAbsent)
	return fmt.Sprintf("move %s out of %s", strings.Join(present, " and "), d.Path)
}

// list returns the files of Redis, without their hashes: the snapshot, the single AOF, the rest.
func (d Dir) list() (files []file, err error) {
	if _, err := os.Stat(d.Path); err != nil {
		return nil, fmt.Errorf("dir: %w; create or mount it", err)
	}
	names := []string{d.DumpName, d.AOFName}
	parts, err := os.ReadDir(d.join(d.AOFDirName))
	if err != nil && !d.isAbsent(d.AOFDirName) {
		return nil, err
	}
	for _, part := range parts {
		if !part.IsDir() {
			names = append(names, filepath.Join(d.AOFDirName, part.Name()))
		}
	}
	for _, name := range slices.DeleteFunc(names, d.isAbsent) {
		info, err := os.Stat(d.join(name))
		if err != nil {
			return nil, err
		}
		if !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is not a regular file: move it away", d.join(name))
		}
		files = append(files,
			file{Name: name, Size: info.Size(), Modified: info.ModTime().UnixNano()})
	}
	return files, nil
}

// isAbsent is false for a dangling link, whose volume may not be mounted.
func (d Dir) isAbsent(name string) bool {
	_, err := os.Lstat(d.join(name))
	return errors.Is(err, fs.ErrNotExist)
}
