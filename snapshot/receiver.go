package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/wal"
)

func isNotExist(err error) bool { return errors.Is(err, iofs.ErrNotExist) }

// Receiver gathers the files of a snapshot in the incoming directory. It is for one goroutine. Files are synced and read back while the next ones come.
type Receiver struct {
	fs     vfs.FS
	dir    string
	m      Manifest // of the transfer in progress
	set    bool
	keeper *keeper // of files that were written, if any since Wait
	failed error   // of earlier ones
	slow   bool    // the file system cannot begin to write without waiting for the end
}

// NewReceiver returns a receiver into dir, which belongs to it alone and is created when needed.
func NewReceiver(fs vfs.FS, dir string) *Receiver {
	return &Receiver{fs: fs, dir: dir}
}

// Wait waits until all files that were closed are on the disk as they should be, and returns why one is not. Nobody else may use the directory before.
func (r *Receiver) Wait() error {
	if r.keeper != nil {
		r.failed = cmp.Or(r.failed, r.keeper.end())
		r.keeper = nil
	}
	return r.failed
}

// Stop is Wait for who does not go on with the transfer: of the files that were closed last, some may not be kept, and Begin asks for them again.
func (r *Receiver) Stop() {
	if r.keeper != nil {
		r.keeper.quit.Store(true)
	}
	_ = r.Wait()
}

// Begin starts or resumes the transfer of a snapshot and returns the sizes of the files that are here already: complete,
// and with the manifest's hash. Everything else in the directory is removed.
func (r *Receiver) Begin(m Manifest) (have map[string]int64, err error) {
	if err := m.validate(); err != nil {
		return nil, err
	}
	r.set = false
	r.Stop()
	r.failed = nil
	if err := r.fs.MkdirAll(r.dir, 0o700); err != nil {
		return nil, fmt.Errorf("begin snapshot %s: %w", m.ID, err)
	}
	if err := r.fs.RemoveAll(r.replaced()); err != nil {
		return nil, fmt.Errorf("begin snapshot %s: %w", m.ID, err)
	}
	names, err := r.fs.List(r.dir)
	if err != nil {
		return nil, fmt.Errorf("begin snapshot %s: %w", m.ID, err)
	}
	have = make(map[string]int64)
	for _, name := range names {
		f, err := m.file(name)
		if err == nil {
			err = checkFile(context.Background(), r.fs, r.dir, f)
		}
		if err == nil {
			have[name] = f.Size
			continue
		}
		if err := r.fs.RemoveAll(r.fs.PathJoin(r.dir, name)); err != nil {
			return nil, fmt.Errorf("begin snapshot %s: %w", m.ID, err)
		}
	}
	r.m, r.set = m, true
	return have, nil
}

// Discard removes what came of a transfer into dir that is not wanted any more. The directory is free for another one at once; the files go in the background, as many may take a while.
func Discard(fs vfs.FS, dir string) error {
	gone := NewReceiver(fs, dir).replaced()
	err := fs.Rename(dir, gone)
	go func() { _ = fs.RemoveAll(gone) }()
	if err == nil || isNotExist(err) || errors.Is(err, iofs.ErrExist) { // an earlier one still goes: the next Discard or Begin has dir go
		return nil
	}
	return fmt.Errorf("discard %s: %w", dir, err)
}

// replaced is where Complete puts a target that stood in its way, and Discard what it removes.
func (r *Receiver) replaced() string { return r.dir + ".replaced" }

// File opens a file of the snapshot for writing. The content counts only if Close returns nil, that is, if it had the manifest's
// size and hash, and Wait after it: then it is synced, was read back and has its name. Writing more than the size fails at once. Unlike other writers, and as vfs.File,
// it may change the bytes that it was given.
func (r *Receiver) File(name string) (io.WriteCloser, error) {
	if !r.set {
		return nil, fmt.Errorf("snapshot file %q: %w", name, ErrClosed)
	}
	want, err := r.m.file(name)
	if err != nil {
		return nil, err
	}
	if r.keeper != nil {
		r.failed = cmp.Or(r.failed, r.keeper.err())
	}
	if r.failed != nil {
		return nil, r.failed // the disk is full, say: no need to go on
	}
	part := r.fs.PathJoin(r.dir, name+partSuffix)
	f, err := r.fs.Create(part, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("snapshot file %s: %w", name, err)
	}
	return &fileWriter{r: r, f: f, part: part, want: want, hash: xxhash.New()}, nil
}

type fileWriter struct {
	r    *Receiver
	f    vfs.File
	part string
	want File
	size int64
	sent int64 // of size: on its way to the disk
	hash *xxhash.Digest
	err  error
}

// Write implements io.Writer.
func (w *fileWriter) Write(b []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	if w.size+int64(len(b)) > w.want.Size {
		w.err = fmt.Errorf("%w: %s: more than the expected %d bytes", ErrCorrupt, w.want.Name, w.want.Size)
		return 0, w.err
	}
	_, _ = w.hash.Write(b) // before it is written: a vfs.File may change what it is given
	n, err := w.f.Write(b)
	w.size += int64(n)
	if err == nil && w.size-w.sent >= writeBehind {
		err = w.send()
	}
	if err != nil {
		w.err = fmt.Errorf("snapshot file %s: %w", w.want.Name, err)
	}
	return n, w.err
}

// writeBehind is how much of a file waits in memory before the disk is told to begin with it.
const writeBehind = 8 << 20

// send has the disk begin with what was written, so that a sync finds little left to do.
func (w *fileWriter) send() (err error) {
	w.sent = w.size
	if !w.r.slow {
		w.r.slow, err = w.f.SyncTo(w.size)
	}
	return err
}

// Close implements io.Closer.
func (w *fileWriter) Close() error {
	if w.f == nil {
		return w.err
	}
	err := w.err
	if found := wal.Hash(w.hash.Sum64()); err == nil && (w.size != w.want.Size || found != w.want.Hash) {
		err = mismatch(w.want, w.size, found)
	}
	if err == nil && w.sent == 0 { // once more would wait for what is on its way
		err = w.send()
	}
	f := w.f
	w.f = nil
	if err != nil {
		w.err = errors.Join(err, f.Close(), w.r.fs.Remove(w.part))
		return w.err
	}
	w.err = fmt.Errorf("snapshot file %s: %w", w.want.Name, ErrClosed)
	if w.r.keeper == nil {
		w.r.keeper = newKeeper(w.r.fs, w.r.dir)
	}
	w.r.keeper.files <- written{f, w.want}
	return nil
}

// Replaces notes in the manifest up to where the log that the snapshot is to replace is part of the new history: whoever finishes the install after a crash reads it there. It is called before Complete.
func (r *Receiver) Replaces(known wal.LSN) { r.m.Known = known }

// Complete waits for the files, makes all of it durable, and gives the directory its new name target, in place of a snapshot that was waiting there.
// A file that was damaged on its way to the disk is not kept, so that Begin asks for it again; then the error is ErrCorrupt, and ErrIncomplete for one that is missing. On return target holds the files and the manifest (ReadManifest), durably.
func (r *Receiver) Complete(target string) error {
	if !r.set {
		return fmt.Errorf("complete snapshot: %w", ErrClosed)
	}
	if err := r.complete(target); err != nil {
		return fmt.Errorf("complete snapshot %s: %w", r.m.ID, err)
	}
	r.set = false
	return nil
}

func (r *Receiver) complete(target string) error {
	if err := r.Wait(); err != nil {
		return err
	}
	if errs := unknownFiles(r.fs, r.dir, r.m); len(errs) > 0 {
		return errors.Join(errs...)
	}
	for _, f := range r.m.Files { // each was read when it came, or by Begin
		info, err := r.fs.Stat(r.fs.PathJoin(r.dir, f.Name))
		switch {
		case isNotExist(err):
			return fmt.Errorf("%w: file %s is missing", ErrIncomplete, f.Name)
		case err != nil:
			return err
		case info.Size() != f.Size:
			return fmt.Errorf("%w: %s: expected %d bytes, found %d", ErrCorrupt, f.Name, f.Size, info.Size())
		}
	}
	b, err := r.m.Encode()
	if err != nil {
		return err
	}
	if err := durable.WriteFile(r.fs, r.fs.PathJoin(r.dir, ManifestName), b); err != nil {
		return err
	}
	if err := durable.SyncDir(r.fs, r.dir); err != nil {
		return err
	}
	return r.install(target)
}

// install renames. A target in the way is renamed too before it is removed: half a directory of that name would be
// taken for a snapshot.
func (r *Receiver) install(target string) error {
	_, err := r.fs.Stat(target)
	switch {
	case err == nil:
		if err := r.fs.RemoveAll(r.replaced()); err != nil {
			return err
		}
		if err := r.fs.Rename(target, r.replaced()); err != nil {
			return err
		}
	case !isNotExist(err):
		return err
	}
	if err := r.fs.Rename(r.dir, target); err != nil {
		return err
	}
	for _, dir := range []string{r.fs.PathDir(target), r.fs.PathDir(r.dir)} {
		if err := durable.SyncDir(r.fs, dir); err != nil {
			return err
		}
	}
	return r.fs.RemoveAll(r.replaced())
}
