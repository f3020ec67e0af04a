package snapshot

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// fileSyncer makes received files durable in the background while more are written. It syncs them
// one at a time, because each sync also commits the metadata of all files written in the meantime,
// which costs more than their contents.
type keeper struct {
	fs     vfs.FS
	dir    string
	files  chan written
	ended  chan struct{}
	quit   atomic.Bool           // skip the remaining files
	failed atomic.Pointer[error] // the first error
}

// maxUnsyncedFiles limits the queue of files to sync, and thus how many must be resent after an
// interrupted transfer.
const keptBehind = 16

// partFile is a completely written file whose name still ends in partSuffix.
type written struct {
	vfs.File
	want File
}

func newKeeper(fs vfs.FS, dir string) *keeper {
	k := &keeper{fs: fs, dir: dir, files: make(chan written, keptBehind), ended: make(chan struct{})}
	go k.run()
	return k
}

// close waits for the queued files and returns the first error.
func (k *keeper) end() error {
	close(k.files)
	<-k.ended
	return k.err()
}

func (k *keeper) err() error {
	if err := k.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (k *keeper) run() {
	defer close(k.ended)
	for f := range k.files {
		if k.quit.Load() {
			_ = f.Close() // Begin removes it
			continue
		}
		if err := k.keep(f); err != nil {
			err = fmt.Errorf("snapshot file %s: %w", f.want.Name, err)
			k.failed.CompareAndSwap(nil, &err)
		}
	}
}

// finalize syncs a file, verifies it by reading it back (usually from the page cache), and renames
// it to its final name.
func (k *keeper) keep(f written) error {
	part := f.want
	part.Name += partSuffix
	err := errors.Join(f.Sync(), f.Close())
	if err == nil {
		err = checkFile(context.Background(), k.fs, k.dir, part)
	}
	if err != nil {
		return errors.Join(err, k.fs.Remove(k.fs.PathJoin(k.dir, part.Name)))
	}
	return k.fs.Rename(k.fs.PathJoin(k.dir, part.Name), k.fs.PathJoin(k.dir, f.want.Name))
}
