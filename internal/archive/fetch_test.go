package archive

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func (a *Archive) fetchTo(ctx context.Context, b Backup, dir string) error {
	return a.FetchBackup(ctx, b, vfs.Default, dir, func(int64) error { return nil })
}

// fetchFile downloads one file of a backup to memory.
func (a *Archive) fetchFile(ctx context.Context, f File) error {
	return a.FetchBackup(ctx, Backup{Files: []File{f}}, vfs.NewMem(), "state", func(int64) error { return nil })
}
