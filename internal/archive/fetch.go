package archive

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
)

// FetchBackup makes dir a verified and durable copy of a backup. It keeps the right files that are
// there, and so resumes an earlier attempt. It notes a damaged object, if it may write there.
//
// watch is told how many bytes are there, before the first write and after each. Its calls are
// serialized, and its error ends the download.
func (a *Archive) FetchBackup(
	ctx context.Context, b Backup, fs vfs.FS, dir string, watch func(have int64) error,
) error {
	d := &backupFetch{Archive: a.generation(b.generation), fs: fs, dir: dir, watch: watch}
	missing, err := d.keepMatching(ctx, b.Files)
	if err != nil {
		return err
	}
	if err := d.count(b.TotalSize() - Backup{Files: missing}.TotalSize()); err != nil {
		return err
	}
	err = forEachFile(ctx, missing, nil, func(ctx context.Context, f *File) (int64, error) {
		if err := d.tryCopies(ctx, f.Object, func(id string) error { return d.fetch(ctx, *f, id) }); err != nil {
			return 0, fmt.Errorf("fetch %s: %w", f.Name, err)
		}
		return f.Size, nil
	})
	if err != nil {
		return err
	}
	return durable.SyncDir(fs, dir)
}

// backupFetch is one run of [Archive.FetchBackup].
type backupFetch struct {
	*Archive
	fs    vfs.FS
	dir   string
	watch func(have int64) error

	mu   sync.Mutex
	have int64
}

// keepMatching deletes all from the directory but the intact ones of files, and returns the others.
func (d *backupFetch) keepMatching(ctx context.Context, files []File) (missing []File, _ error) {
	if err := d.fs.MkdirAll(d.dir, 0o700); err != nil {
		return nil, err
	}
	intact := map[string]bool{}
	for _, f := range files {
		h := d.hasher()
		_, err := copyLocalFile(ctx, d.fs, d.fs.PathJoin(d.dir, f.Name), h)
		if intact[f.Name] = err == nil && hexSum(h) == f.Object; !intact[f.Name] {
			missing = append(missing, f)
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return missing, durable.RemoveOthers(d.fs, d.dir, func(name string) bool { return intact[name] })
}

// fetch gives a file its name only when it is verified and synced.
func (d *backupFetch) fetch(ctx context.Context, f File, id string) error {
	path := d.fs.PathJoin(d.dir, f.Name)
	out, err := d.fs.Create(path+".part", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := &writeBackFile{file: out, onWrite: d.count}
	if err := errors.Join(d.readObject(ctx, f, id, w), out.Sync(), out.Close()); err != nil {
		_ = d.count(-w.written) // another copy may follow
		return err
	}
	return d.fs.Rename(path+".part", path)
}

func (d *backupFetch) count(bytes int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.have += bytes
	return d.watch(d.have)
}
