package redisdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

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

// Prepare runs the pending import, if there is one. Once it returns nil, the node may recover its
// data, and must then call [Dir.Open].
func (d *Dir) Prepare(l Loader) error {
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
			if kept, _ := d.HasData(); kept && s.requested {
				err = d.explainLoad(err, s.requests[0])
			}
			return errors.Join(err, os.RemoveAll(d.work()))
		}
	}
	return d.finish(s.requests)
}

func (d Dir) work() string { return filepath.Join(d.staging(), "work") }

func (d *Dir) runImport(s survey, l Loader) (err error) {
	if s.hasData {
		lock, err := datadir.Lock(vfs.Default, d.Data())
		if err != nil {
			return err
		}
		defer lock.Close()
	} else if err := syscall.Rmdir(d.Data()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the import cannot replace %s (%w): remove the link or mount there",
			d.Data(), err)
	}
	if err := errors.Join(os.RemoveAll(d.work()), os.Mkdir(d.work(), 0o700)); err != nil {
		return err
	}
	r := record{Files: slices.Clone(s.files), Source: s.selectedName}
	source := d.join(s.selectedName)
	if s.requested {
		source = d.join(s.requestedName)
		r.Source = ""
	}
	data := filepath.Join(d.work(), "data")
	var keys int64
	err = d.hashDuring(r.Files, func() (err error) {
		keys, err = l.Load(source, data, d.work())
		return err
	})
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
	case !slices.EqualFunc(s.files, after, isUnmodified):
		return fmt.Errorf("the files in %s have changed during the import: stop Redis first", d.Path)
	}
	if err := r.write(data); err != nil {
		return err
	}
	if s.hasData {
		if err := d.moveDataAside(); err != nil {
			return err
		}
	}
	d.imported = &r
	return os.Rename(data, d.Data())
}

// hashDuring gives files their hashes while load runs.
func (d Dir) hashDuring(files []file, load func() error) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	hashed := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < len(files) && err == nil; i++ {
			files[i].SHA256, err = d.hashUntil(ctx, files[i].Name)
		}
		hashed <- err
	}()
	if err := load(); err != nil {
		cancel()
		<-hashed
		return err
	}
	return <-hashed
}

func isUnmodified(a, b file) bool {
	return a.Name == b.Name && a.Size == b.Size && a.Modified == b.Modified
}

// timeInName is the layout of a time in the name of a directory.
const timeInName = "20060102T150405.000Z"

func (d Dir) moveDataAside() error {
	if err := d.mark(); err != nil {
		return err
	}
	// The slash makes it fail for a link, whose target is where the data has to be.
	err := os.Rename(d.Data()+"/", d.Data()+replacedInfix+time.Now().UTC().Format(timeInName))
	if err != nil {
		return fmt.Errorf("the load cannot replace %s (%w): remove the link or mount there",
			d.Data(), err)
	}
	return nil
}

// mark makes a start without the data directory fail.
func (d Dir) mark() error {
	if marked, err := durable.Exists(vfs.Default, d.marker()); marked || err != nil {
		return err
	}
	return durable.ReplaceFile(vfs.Default, d.marker(), nil)
}

// finish makes the rename durable, and then removes the staging directory. A start that finds that
// directory repeats this, so no write is acknowledged while a power failure could undo the import.
// Nor can one bring back a request, which would undo those writes.
func (d Dir) finish(requests []string) error {
	for _, dir := range []string{d.Path, d.work()} {
		if err := durable.SyncDir(vfs.Default, dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	imported, err := durable.Exists(vfs.Default, d.recordPath())
	if imported {
		err = d.mark()
	}
	if err != nil {
		return err
	}
	for _, name := range requests {
		if err := os.Remove(d.join(name)); err != nil {
			return err
		}
	}
	if err := durable.SyncDir(vfs.Default, d.Path); err != nil {
		return err
	}
	return os.RemoveAll(d.staging())
}
