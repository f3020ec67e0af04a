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
type fileSyncer struct {
	fs     vfs.FS
	dir    string
	files  chan partFile
	done   chan struct{}
	quit   atomic.Bool           // skip the remaining files
	failed atomic.Pointer[error] // the first error

	checked func(n int) // see Receiver.OnChecked
}

// maxUnsyncedFiles limits the queue of files to sync, and thus how many must be resent after an
// interrupted transfer.
const maxUnsyncedFiles = 16

// partFile is a completely written file whose name still ends in partSuffix.
type partFile struct {
	vfs.File
	want File
}

func newFileSyncer(fs vfs.FS, dir string, checked func(n int)) *fileSyncer {
	k := &fileSyncer{fs: fs, dir: dir, checked: checked, files: make(chan partFile, maxUnsyncedFiles), done: make(chan struct{})}
	go k.run()
	return k
}

// close waits for the queued files and returns the first error.
func (k *fileSyncer) close() error {
	close(k.files)
	<-k.done
	return k.err()
}

func (k *fileSyncer) err() error {
	if err := k.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (k *fileSyncer) run() {
	defer close(k.done)
	for f := range k.files {
		if k.quit.Load() {
			_ = f.Close() // Begin removes it
			continue
		}
		if err := k.finalize(f); err != nil {
			err = fmt.Errorf("snapshot file %s: %w", f.want.Name, err)
			k.failed.CompareAndSwap(nil, &err)
		}
	}
}

// finalize syncs a file, verifies it by reading it back (usually from the page cache), and renames
// it to its final name.
func (k *fileSyncer) finalize(f partFile) error {
	part := f.want
	part.Name += partSuffix
	err := errors.Join(f.Sync(), f.Close())
	if err == nil {
		err = checkFile(context.Background(), k.fs, k.dir, part, k.checked)
	}
	if err != nil {
		return errors.Join(err, k.fs.Remove(k.fs.PathJoin(k.dir, part.Name)))
	}
	return k.fs.Rename(k.fs.PathJoin(k.dir, part.Name), k.fs.PathJoin(k.dir, f.want.Name))
}
