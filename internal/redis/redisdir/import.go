package redisdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

// Loader reads the files of Redis. It may keep temporary files in the directory temp.
type Loader interface {
	// Load creates the data directory data with the contents of source, and makes it durable.
	Load(source, data, temp string) (keys int64, err error)
	// IsEmpty reports whether the snapshot or AOF at path is readable and has no keys.
	IsEmpty(path, temp string) bool
}

// Prepare runs the pending import, if there is one. Once it returns nil, the node may start.
func (d Dir) Prepare(l Loader) error {
	source, err := d.Pending()
	if err != nil {
		return err
	}
	begun, err := durable.Exists(vfs.Default, d.staging())
	if err != nil || (source == "" && !begun) {
		return err
	}
	if err := durable.MakeDir(vfs.Default, d.staging()); err != nil {
		return err
	}
	lock, err := datadir.Lock(vfs.Default, d.staging())
	if err != nil {
		return err
	}
	defer lock.Close()
	s, err := d.survey() // another process may have held the lock
	if err == nil {
		source, err = d.judge(s)
	}
	if err != nil {
		return err
	}
	if source != "" {
		if err := d.runImport(s, l); err != nil {
			return errors.Join(err, os.RemoveAll(d.work()))
		}
	}
	return d.finish()
}

func (d Dir) work() string { return filepath.Join(d.staging(), "work") }

func (d Dir) runImport(s survey, l Loader) (err error) {
	if err := syscall.Rmdir(d.Data()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the import cannot replace %s (%w): remove the link or mount there",
			d.Data(), err)
	}
	if err := errors.Join(os.RemoveAll(d.work()), os.Mkdir(d.work(), 0o700)); err != nil {
		return err
	}
	r := record{Files: slices.Clone(s.files), Source: s.selectedName}
	for i, f := range r.Files {
		if r.Files[i].SHA256, err = d.hash(f.Name); err != nil {
			return err
		}
	}
	data := filepath.Join(d.work(), "data")
	source := d.join(s.selectedName)
	keys, err := l.Load(source, data, d.work())
	if err != nil {
		return fmt.Errorf("import %s: %w", source, err)
	}
	s.hidesKeys = keys == 0 && s.other && !l.IsEmpty(d.join(s.otherName), d.work())
	if _, err := d.judge(s); err != nil {
		return err
	}
	switch after, err := d.list(); {
	case err != nil:
		return err
	case !slices.Equal(s.files, after):
		return fmt.Errorf("the files in %s have changed during the import: stop Redis first", d.Path)
	}
	if err := r.write(data); err != nil {
		return err
	}
	return os.Rename(data, d.Data())
}

// finish makes the rename durable, and then removes the staging directory. A start that finds that
// directory repeats this, so no write is acknowledged while a power failure could undo the import.
func (d Dir) finish() error {
	for _, dir := range []string{d.Path, d.work()} {
		if err := durable.SyncDir(vfs.Default, dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	imported, err := durable.Exists(vfs.Default, filepath.Join(d.Data(), datadir.RedisFiles))
	if imported {
		err = durable.ReplaceFile(vfs.Default, d.marker(), nil)
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(d.staging())
}
