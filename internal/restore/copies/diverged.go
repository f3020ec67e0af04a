package copies

import (
	"errors"
	"path/filepath"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/wal"
)

func (d Dirs) listDiverged() ([]wal.Diverged, error) {
	return wal.ListDiverged(d.FS, filepath.Join(d.Files(d.Data), datadir.Diverged))
}

// Quarantined names the readable ranges that the group has quarantined.
func (d Dirs) Quarantined() (names []string) {
	saved, _ := d.listDiverged()
	for _, suffix := range saved {
		names = append(names, filepath.Base(suffix.Path))
	}
	return names
}

// InheritDiverged gives the copy dir the records that the group has quarantined, so that they stay
// listed and can be salvaged (R9). The log of the copy begins after fork.
func (d Dirs) InheritDiverged(dir string, fork wal.LSN) error {
	if dir == d.Data {
		return nil
	}
	saved, err := d.listDiverged()
	for _, suffix := range saved {
		// Only the archive connects such a range with the new history, and offers it.
		if suffix.Reason == rules.UndoneReason && suffix.From.LSN > fork {
			continue
		}
		target := filepath.Join(d.Files(dir), datadir.Diverged, filepath.Base(suffix.Path))
		err = errors.Join(err, d.linkFiles(suffix.Path, target))
	}
	return err
}

// linkFiles atomically creates the directory target, with hard links to the files in source.
func (d Dirs) linkFiles(source, target string) error {
	if done, err := durable.Exists(d.FS, target); done || err != nil {
		return err
	}
	partial := target + ".tmp"
	names, err := d.FS.List(source)
	if err = errors.Join(err, d.FS.RemoveAll(partial), durable.MakeDir(d.FS, partial)); err != nil {
		return err
	}
	for _, name := range names {
		path := filepath.Join(source, name)
		info, err := d.FS.Stat(path)
		if err == nil && !info.IsDir() {
			err = d.FS.Link(path, filepath.Join(partial, name))
		}
		if err != nil {
			return err
		}
	}
	if err := durable.SyncDir(d.FS, partial); err != nil {
		return err
	}
	return durable.Rename(d.FS, partial, target)
}
