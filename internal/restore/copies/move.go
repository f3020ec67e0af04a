package copies

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

// historyEntries belong to one history of a group that is not a shard. The identity moves first.
var historyEntries = []string{datadir.IdentityFile, datadir.Groups, datadir.RestoreRecord}

// moving returns the directory that receives those entries. While it exists, the move is resumed.
func (d Dirs) moving() string { return filepath.Join(d.Replaced(), "moving") }

func (d Dirs) renameIfExists(from, to string) error {
	if found, err := durable.Exists(d.FS, from); !found {
		return err
	}
	return durable.Rename(d.FS, from, to)
}

func (d Dirs) moveEntries(from, to string) error {
	for _, name := range historyEntries {
		if err := d.renameIfExists(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return nil
}

// SetAside moves the copy of the closed group to [Dirs.Replaced]. It is never deleted, because it
// may have writes that no other copy has (R9).
func (d Dirs) SetAside() error {
	if d.Shard {
		return d.setShardAside()
	}
	names, err := d.FS.List(d.Data)
	moves := func(name string) bool { return slices.Contains(historyEntries, name) }
	if err != nil || !slices.ContainsFunc(names, moves) {
		return err
	}
	moved := filepath.Join(d.Files(d.Data), datadir.Moved)
	if err := d.renameIfExists(moved, d.named(datadir.MovedPrefix)); err != nil {
		return err
	}
	if err := durable.MakeDir(d.FS, d.moving()); err != nil {
		return err
	}
	return d.finishSetAside()
}

func (d Dirs) finishSetAside() error {
	if err := d.moveEntries(d.Data, d.moving()); err != nil {
		return err
	}
	return d.keep(d.moving())
}

func (d Dirs) setShardAside() error {
	if found, err := durable.Exists(d.FS, d.Data); !found {
		return err
	}
	if err := durable.MakeDir(d.FS, d.Replaced()); err != nil {
		return err
	}
	if err := d.FS.RemoveAll(filepath.Join(d.Data, datadir.Reserve)); err != nil {
		return err
	}
	return d.keep(d.Data)
}

// keep gives a copy an unused name in [Dirs.Replaced].
func (d Dirs) keep(dir string) error {
	for at := time.Now().UTC(); ; at = at.Add(time.Millisecond) {
		name := filepath.Join(d.Replaced(), at.Format("20060102T150405.000Z"))
		used, err := durable.Exists(d.FS, name)
		if err != nil {
			return err
		}
		if !used {
			return durable.Rename(d.FS, dir, name)
		}
	}
}

// Install replaces the copy of the closed group with a committed one, if there is one. Call
// [Dirs.Resume] first.
func (d Dirs) Install() (installed bool, err error) {
	if found, err := durable.Exists(d.FS, d.Restored()); !found {
		return false, err
	}
	if err := d.SetAside(); err != nil {
		return false, err
	}
	if d.Shard {
		return true, durable.Rename(d.FS, d.Restored(), d.Data)
	}
	return true, d.finishInstall()
}

func (d Dirs) finishInstall() error {
	if err := d.moveEntries(d.Restored(), d.Data); err != nil {
		return err
	}
	if err := d.FS.RemoveAll(d.Restored()); err != nil {
		return err
	}
	return durable.SyncDir(d.FS, d.Data)
}

// Unfinished reports whether a copy is yet to be installed, or to be set aside completely.
func (d Dirs) Unfinished() (bool, error) {
	moving, movingErr := durable.Exists(d.FS, d.moving())
	restored, err := durable.Exists(d.FS, d.Restored())
	return moving || restored, cmp.Or(movingErr, err)
}

// Resume completes an interrupted move of the closed group, so that each directory is one copy.
func (d Dirs) Resume() error {
	moving, movingErr := durable.Exists(d.FS, d.moving())
	restored, restoredErr := durable.Exists(d.FS, d.Restored())
	whole, err := durable.Exists(d.FS, filepath.Join(d.Restored(), datadir.IdentityFile))
	switch err := cmp.Or(movingErr, restoredErr, err); {
	case err != nil || d.Shard:
		return err
	case moving:
		return d.finishSetAside()
	case restored && !whole:
		return d.finishInstall()
	}
	return nil
}

// Discard deletes an uncommitted copy, unless a restore is using it.
func Discard(files vfs.FS, dir string) error {
	if found, err := durable.Exists(files, dir); !found {
		return err
	}
	lock, err := datadir.Lock(files, dir)
	if err != nil {
		return fmt.Errorf("another restore of the group is running: %w", err)
	}
	// Without its record, no node commits the copy once it is unlocked.
	err = files.RemoveAll(filepath.Join(dir, datadir.RestoreRecord))
	return errors.Join(err, lock.Close(), files.RemoveAll(dir))
}
