package builder

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/platform"
	"repld/internal/base/privatefs"
)

// A restore deletes nothing outside its own two folders, and touches existing data only when the
// replacement is complete (R23):
//
//  1. Build the new copy in datadir.Staging. A node can still start on the existing data.
//  2. Create the marker datadir.Restoring, which keeps nodes from starting.
//  3. Move the existing data aside, and the new copy into its place.
//  4. Remove the marker.
//
// An empty directory gets the marker before step 1, so that no node serves an empty state there.

// moveTargetFile is a file in datadir.Restoring that names the directory to which the existing data
// is being moved.
const moveTargetFile = "moving"

// unselectedFile is an entry of datadir.Restoring. It says that the operator has left the group
// out, and that no restore into its directory has begun since.
const unselectedFile = "unselected"

const maxPathBytes = 64 << 10

// ErrUnfinished means that a directory cannot be opened because a restore into it was interrupted.
var ErrUnfinished = errors.New("a restore into this directory was interrupted, or left out its group")

// ErrNotEmpty means that the target directory already contains data.
var ErrNotEmpty = errors.New("directory is not empty")

// lockAndPrepareDir locks the directory and creates the staging folder.
func (r *restorer) lockAndPrepareDir() (lock io.Closer, err error) {
	fs := r.fs()
	if err := durable.MakeDir(fs, r.Dir); err != nil {
		return nil, err
	}
	lock, err = fs.Lock(r.path(datadir.LockFile))
	if err != nil {
		return nil, fmt.Errorf("data directory %s is in use by another process: %w", r.Dir, err)
	}
	if err := r.createStaging(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

func (o *Options) fs() vfs.FS { return cmp.Or(o.FS, privatefs.Default) }

// path returns a path below the data directory.
func (r *restorer) path(names ...string) string {
	return filepath.Join(r.Dir, filepath.Join(names...))
}

// createStaging creates the folder in which the copy is built.
func (r *restorer) createStaging() error {
	fs := r.fs()
	existing, err := r.entriesToReplace()
	if err != nil {
		return err
	}
	if err := r.refuseExisting(existing); err != nil {
		return err
	}
	if len(existing) == 0 {
		if err := durable.MakeDir(fs, r.path(datadir.Restoring)); err != nil {
			return err
		}
	}
	if err := fs.RemoveAll(r.path(datadir.Restoring, unselectedFile)); err != nil {
		return err
	}
	r.dir = r.path(datadir.Staging, datadir.Groups, r.Group)
	err = durable.MakeDir(fs, r.stateOptions().Dir)
	// Of an earlier run, only the files of the state stay. A download verifies and reuses them.
	for kept := r.stateOptions().Dir; err == nil && kept != r.path(datadir.Staging); kept = filepath.Dir(kept) {
		err = durable.RemoveOthers(fs, filepath.Dir(kept), func(name string) bool { return name == filepath.Base(kept) })
	}
	return err
}

// IsInterrupted reports whether dir has nothing but what [Run] has downloaded or is building.
func IsInterrupted(files vfs.FS, dir string) bool {
	r := restorer{Options: Options{FS: files, Dir: dir}}
	existing, err := r.entriesToReplace()
	staged, _ := durable.Exists(files, r.path(datadir.Staging))
	return staged && len(existing) == 0 && err == nil
}

// entriesToReplace lists the entries of the directory that the restored copy replaces.
func (r *restorer) entriesToReplace() (names []string, err error) {
	entries, err := r.fs().List(r.Dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(entries)
	for _, name := range entries {
		known, _ := datadir.Lookup(name, datadir.OfNode, datadir.OfShards)
		info, err := r.fs().Stat(r.path(name))
		socket := err == nil && info.Mode().Type() == os.ModeSocket
		if known.Restore != datadir.Kept && !socket {
			names = append(names, name)
		}
	}
	return names, nil
}

// vacateDataDir creates the marker and moves the existing data aside. That includes data found
// beside an earlier marker: an operator may have put it there.
func (r *restorer) vacateDataDir() error {
	existing, err := r.entriesToReplace()
	if err != nil || len(existing) == 0 {
		return err
	}
	if err := r.beginMove(existing); err != nil {
		return err
	}
	return r.moveAside(existing, r.path(datadir.Restoring, moveTargetFile))
}

// beginMove creates the marker, and the directory to which the existing data will be moved.
func (r *restorer) beginMove(existing []string) error {
	if r.canResumeMove(r.path(datadir.Restoring, moveTargetFile), existing) {
		return nil
	}
	aside, err := r.makeAsideDir()
	if err != nil {
		return err
	}
	if err := durable.SyncDir(r.fs(), filepath.Dir(aside)); err != nil {
		return err
	}
	return r.writeMoveTarget(aside)
}

// MarkOutdated keeps a node from serving the data in o.Dir that [Run] is going to replace, so that
// it serves no mix of restored and former groups (R26). It leaves alone what Run would refuse.
func MarkOutdated(o Options) error {
	r := restorer{Options: o, began: time.Now()}
	existing, err := r.entriesToReplace()
	if err != nil || len(existing) == 0 || r.refuseExisting(existing) != nil {
		return err
	}
	return r.beginMove(existing)
}

// writeMoveTarget records where the existing data goes. A new marker appears atomically with that
// file, because earlier releases delete everything beside a marker that lacks it.
func (r *restorer) writeMoveTarget(aside string) error {
	fs, marker := r.fs(), r.path(datadir.Restoring)
	if found, err := durable.Exists(fs, marker); err != nil {
		return err
	} else if found {
		return durable.ReplaceFile(fs, filepath.Join(marker, moveTargetFile), []byte(aside))
	}
	staged := r.path(datadir.Staging, datadir.Restoring)
	if err := durable.MakeDir(fs, staged); err != nil {
		return err
	}
	if err := durable.ReplaceFile(fs, filepath.Join(staged, moveTargetFile), []byte(aside)); err != nil {
		return err
	}
	return durable.Rename(fs, staged, marker)
}

// canResumeMove reports whether targetFile names a directory into which names can be moved without
// overwriting anything.
func (r *restorer) canResumeMove(targetFile string, names []string) bool {
	aside, err := durable.ReadFile(r.fs(), targetFile, maxPathBytes)
	if err != nil {
		return false
	}
	moved, err := r.fs().List(string(aside))
	return err == nil && !slices.ContainsFunc(moved, func(name string) bool {
		return slices.Contains(names, name)
	})
}

// makeAsideDir creates the directory for the existing data. It is next to the data directory, or
// inside it if the parent is not writable or is on another file system, as with a mounted volume.
func (r *restorer) makeAsideDir() (string, error) {
	dir, err := filepath.Abs(r.Dir) // a resumed restore may have another working directory
	if err != nil {
		return "", err
	}
	stamp := datadir.AsidePrefix + r.began.UTC().Format("20060102T150405.000")
	beside, within := dir+"."+stamp, filepath.Join(dir, stamp)
	for _, path := range []string{beside, within} {
		if used, _ := durable.Exists(r.fs(), path); used { // the next steps report an error
			r.began = r.began.Add(time.Millisecond)
			return r.makeAsideDir()
		}
	}
	if err := durable.MakeDir(r.fs(), within); err != nil {
		return "", err
	}
	platform.InheritOwner(within) // the node reads the writes that the archive lacks
	if r.fs().Rename(within, beside) != nil {
		return within, nil
	}
	return beside, durable.SyncDir(r.fs(), dir)
}

// moveAside moves names into the directory that targetFile names. No node starts while that file
// exists.
func (r *restorer) moveAside(names []string, targetFile string) error {
	aside, err := durable.ReadFile(r.fs(), targetFile, maxPathBytes)
	if err != nil {
		return err
	}
	r.result.Aside = string(aside)
	for _, name := range names {
		if err := r.fs().Rename(filepath.Join(r.Dir, name), filepath.Join(r.result.Aside, name)); err != nil {
			return err
		}
	}
	fs := r.fs()
	if err := errors.Join(durable.SyncDir(fs, r.result.Aside), durable.SyncDir(fs, r.Dir)); err != nil {
		return err
	}
	return errors.Join(r.fs().Remove(targetFile), durable.SyncDir(fs, filepath.Dir(targetFile)))
}

// withNodeMarker is a file in the directory of a group that was restored only because its node was.
// Until a node has opened that directory, another restore may replace it without Force.
const withNodeMarker = datadir.RestoredWithNode

// ErrRestoredSeparately means that the directory of a group holds the result of a restore of that
// group, which the restore of its node must not replace.
var ErrRestoredSeparately = errors.New("it was restored separately")

// MarkOmitted keeps a node from serving an empty state in the data directory of a group that has
// not been restored (R26). It leaves a directory with data alone.
func MarkOmitted(files vfs.FS, dir string) error {
	r := restorer{Options: Options{FS: files, Dir: dir}}
	if err := durable.MakeDir(r.fs(), dir); err != nil {
		return err
	}
	if existing, err := r.entriesToReplace(); err != nil || len(existing) > 0 {
		return err
	}
	return durable.MakeDir(r.fs(), r.path(datadir.Restoring))
}

// MarkUnselected is like [MarkOmitted] for a group that the operator has not asked for.
func MarkUnselected(files vfs.FS, dir string) error {
	marker := filepath.Join(dir, datadir.Restoring)
	// An earlier marker may be that of an interrupted restore.
	if found, err := durable.Exists(files, marker); found || err != nil {
		return err
	}
	if err := MarkOmitted(files, dir); err != nil {
		return err
	}
	if found, err := durable.Exists(files, marker); !found || err != nil {
		return err
	}
	return durable.MakeDir(files, filepath.Join(marker, unselectedFile))
}

// IsUnselected reports whether [MarkUnselected] has marked dir.
func IsUnselected(files vfs.FS, dir string) bool {
	found, _ := durable.Exists(files, filepath.Join(dir, datadir.Restoring, unselectedFile))
	return found
}

// IsNodeDir reports whether dir is the data directory of a node, or has nothing but the directories
// of groups.
func IsNodeDir(dir string) bool {
	r := restorer{Options: Options{Dir: dir}}
	existing, err := r.entriesToReplace()
	if err != nil || len(existing) == 0 {
		return err == nil || errors.Is(err, os.ErrNotExist)
	}
	_, err = datadir.ReadIdentity(r.fs(), dir)
	return err == nil
}

// CheckDir returns [ErrNotEmpty] or [ErrRestoredSeparately] if [Run] would refuse o.Dir. It changes
// nothing.
func CheckDir(o Options) error {
	r := restorer{Options: o}
	existing, err := r.entriesToReplace()
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return r.refuseExisting(existing)
}

// refuseExisting refuses existing data, unless Force is set or an interrupted restore is repeated.
func (r *restorer) refuseExisting(existing []string) error {
	interrupted, err := durable.Exists(r.fs(), r.path(datadir.Restoring))
	if len(existing) == 0 || interrupted || err != nil {
		return err
	}
	withNode := slices.Contains(existing, withNodeMarker)
	switch unused := r.isUnusedRestore(existing); {
	case unused && !withNode && r.WithNode:
		return ErrRestoredSeparately
	case unused && withNode, r.Force:
		return nil
	}
	return fmt.Errorf("%s: %w: it contains %s; restore into an empty directory, or use --force to move the existing data aside",
		r.Dir, ErrNotEmpty, existing[0])
}

// isUnusedRestore reports whether the directory holds the result of a restore for this node, which
// no node has opened. That would have added its event journal.
func (r *restorer) isUnusedRestore(existing []string) bool {
	others := slices.DeleteFunc(slices.Clone(existing), func(name string) bool {
		return name == withNodeMarker || name == datadir.Groups
	})
	id, err := datadir.ReadIdentity(r.fs(), r.Dir)
	return len(others) == 1 && err == nil && id.Cluster == r.Cluster && id.Node == r.Node
}

// InheritOwner gives what root has restored into dir to the owner of its parent, or of dir.
func InheritOwner(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		platform.InheritOwner(path)
		return err
	})
}
