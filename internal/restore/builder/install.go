package builder

import (
	"errors"
	"path/filepath"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

// install moves the restored copy from a folder into place. It writes the identity, moves the
// group, and removes the restore marker last.
func (r *restorer) install(id datadir.Identity, from string) error {
	fs := r.fs()
	if err := r.vacateDataDir(); err != nil {
		return err
	}
	if err := datadir.WriteIdentity(fs, r.Dir, id); err != nil {
		return err
	}
	if r.WithNode {
		if err := durable.ReplaceFile(fs, r.path(withNodeMarker), nil); err != nil {
			return err
		}
	}
	if err := durable.Rename(fs, filepath.Join(from, datadir.Groups), r.path(datadir.Groups)); err != nil {
		return err
	}
	return r.release()
}

// release writes the further files, and then lets a node start in the directory.
func (r *restorer) release() error {
	fs := r.fs()
	for name, content := range r.Files {
		if err := durable.ReplaceFile(fs, r.path(name), content); err != nil {
			return err
		}
	}
	if err := r.outdateRedisFiles(); err != nil {
		return err
	}
	if err := durable.SyncDir(fs, r.Dir); err != nil {
		return err
	}
	if err := r.fs().RemoveAll(r.path(datadir.Restoring)); err != nil {
		return err
	}
	return durable.SyncDir(fs, r.Dir)
}

// outdateRedisFiles tells a node in place of Redis that its last save is of the former data.
func (r *restorer) outdateRedisFiles() error {
	if found, err := durable.Exists(r.fs(), r.path(datadir.RedisFiles)); !found {
		return err
	}
	return durable.ReplaceFile(r.fs(), r.path(datadir.RedisRestore), nil)
}

// Install is the end of [Run] for a copy that Run has built in the directory from, on the same file
// system. It returns where it has moved the existing data, or "".
func Install(o Options, from string) (aside string, err error) {
	id, err := datadir.ReadIdentity(o.fs(), from)
	if err != nil {
		return "", err
	}
	return replaceContents(o, func(r *restorer) error { return r.install(id, from) })
}

// Vacate is like [Install] for a member that the restored node will seed. It leaves no data.
func Vacate(o Options) (aside string, err error) {
	return replaceContents(o, func(r *restorer) error {
		if err := r.vacateDataDir(); err != nil {
			return err
		}
		return r.release()
	})
}

func replaceContents(o Options, replace func(*restorer) error) (aside string, err error) {
	r := &restorer{Options: o, began: time.Now()}
	lock, err := r.lockAndPrepareDir()
	if err != nil {
		return "", err
	}
	err = replace(r)
	return r.result.Aside, errors.Join(err, r.fs().RemoveAll(r.path(datadir.Staging)), lock.Close())
}
