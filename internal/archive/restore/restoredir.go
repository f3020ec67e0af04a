package restore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

const (
	// movingNote is a file in datadir.Restoring: what was in the directory before is being moved to the folder that it names.
	movingNote = "moving"
	// asidePrefix begins the name of that folder when it has to be within the directory.
	asidePrefix = "before-"
)

// ErrUnfinished refuses to open a directory in which a restore was broken off.
var ErrUnfinished = errors.New("a restore was broken off here")

// ErrNotEmpty refuses to restore over data.
var ErrNotEmpty = errors.New("directory is not empty")

// prepare locks the directory, sees that it is empty, and begins anew what was broken off.
func (r *restoring) prepare() (lock io.Closer, err error) {
	fs := vfs.Default
	if err := durable.MakeDir(fs, r.Dir); err != nil {
		return nil, err
	}
	lock, err = fs.Lock(filepath.Join(r.Dir, "LOCK"))
	if err != nil {
		return nil, fmt.Errorf("data directory %s is in use by another process: %w", r.Dir, err)
	}
	if err := r.clear(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	r.dir = filepath.Join(r.Dir, datadir.Restoring, "groups", r.Group)
	return lock, durable.MakeDir(fs, r.dir)
}

// clear leaves nothing in the directory but what belongs there: data of before is moved aside, what an earlier attempt has made is removed.
func (r *restoring) clear() error {
	entries, err := os.ReadDir(r.Dir)
	if err != nil {
		return err
	}
	var there []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), datadir.Other) || e.Type() == os.ModeSocket {
			continue // of other groups, which may be at work
		}
		if name := e.Name(); name != "LOCK" && name != datadir.Restoring && name != "lost+found" && !strings.HasPrefix(name, asidePrefix) {
			there = append(there, name)
		}
	}
	work := filepath.Join(r.Dir, datadir.Restoring)
	note := filepath.Join(work, movingNote)
	switch {
	case durable.Exists(vfs.Default, note):
		return r.moveAside(there, note) // it was asked for, and broken off
	case durable.Exists(vfs.Default, work): // the directory was empty then, so all of this is that restore's; its mark goes last
		for _, name := range append(there, filepath.Join(datadir.Restoring, "groups")) {
			if err := os.RemoveAll(filepath.Join(r.Dir, name)); err != nil {
				return err
			}
		}
		return nil
	case len(there) == 0:
		return nil
	case !r.Force:
		return fmt.Errorf("%s: %w: it has %s; restore into an empty one, or move what is there aside with --force", r.Dir, ErrNotEmpty, there[0])
	}
	aside, err := r.makeAside()
	if err != nil {
		return err
	}
	if err := durable.MakeDir(vfs.Default, work); err != nil {
		return err
	}
	if err := durable.ReplaceFile(vfs.Default, note, []byte(aside)); err != nil {
		return err
	}
	return r.moveAside(there, note)
}

// makeAside makes the folder for what is there: beside the directory, or within it when that is another file system, as it is for a volume, or not to be written.
func (r *restoring) makeAside() (string, error) {
	dir, err := filepath.Abs(r.Dir) // whoever goes on with it may stand elsewhere
	if err != nil {
		return "", err
	}
	stamp := asidePrefix + r.began.UTC().Format("20060102T150405.000")
	beside, within := dir+"."+stamp, filepath.Join(dir, stamp)
	if os.Mkdir(beside, 0o700) == nil {
		probe := filepath.Join(dir, stamp+".probe")
		err := errors.Join(os.Mkdir(probe, 0o700), os.Rename(probe, filepath.Join(beside, "probe")))
		if err == nil {
			return beside, os.Remove(filepath.Join(beside, "probe"))
		}
		if err := errors.Join(os.Remove(probe), os.Remove(beside)); err != nil {
			return "", err
		}
	}
	return within, os.Mkdir(within, 0o700)
}

// moveAside moves names into the folder that the note names. While there is the note, no node starts here.
func (r *restoring) moveAside(names []string, note string) error {
	aside, err := os.ReadFile(note)
	if err != nil {
		return err
	}
	r.result.Aside = string(aside)
	for _, name := range names {
		if err := os.Rename(filepath.Join(r.Dir, name), filepath.Join(r.result.Aside, name)); err != nil {
			return err
		}
	}
	fs := vfs.Default
	if err := errors.Join(durable.SyncDir(fs, r.result.Aside), durable.SyncDir(fs, r.Dir)); err != nil {
		return err
	}
	return errors.Join(os.Remove(note), durable.SyncDir(fs, filepath.Dir(note)))
}
