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

// Receiver collects the files of a snapshot in the incoming directory. Files are synced and
// verified in the background while the next ones arrive. A Receiver is not safe for concurrent use.
type Receiver struct {
	fs               vfs.FS
	dir              string
	m                Manifest // manifest of the current transfer
	begun            bool
	syncer           *fileSyncer // nil if no file has been written since Wait
	failed           error       // first error from an earlier file
	noAsyncWriteback bool        // the file system cannot start writeback without waiting for it

	leave   int64            // see Leave
	missing map[string]int64 // sizes of the files that have not been opened yet
	pending int64            // their sum

	checked func(n int) // see OnChecked; may be nil
}

// NewReceiver returns a Receiver that has exclusive use of dir and creates it when needed.
func NewReceiver(fs vfs.FS, dir string) *Receiver {
	return &Receiver{fs: fs, dir: dir}
}

// OnChecked makes the Receiver call step with the size of each read by which it verifies a file,
// also from another goroutine. Call it before Begin.
func (r *Receiver) OnChecked(step func(n int)) { r.checked = step }

// Wait blocks until all closed files are synced and verified, and returns the first error. Nothing
// else may use the directory until then.
func (r *Receiver) Wait() error {
	if r.syncer != nil {
		r.failed = cmp.Or(r.failed, r.syncer.close())
		r.syncer = nil
	}
	return r.failed
}

// Stop is like Wait, for a caller that abandons the transfer. The most recently closed files may be
// dropped; the next Begin reports them as missing.
func (r *Receiver) Stop() {
	if r.syncer != nil {
		r.syncer.quit.Store(true)
	}
	_ = r.Wait()
}

// Begin starts or resumes the transfer of a snapshot. It returns the sizes of the files that are
// already complete and match the manifest, and removes everything else from the directory. It
// returns ErrNoSpace, and removes the directory, if the other files do not fit on the disk. It
// stops checking the existing files when ctx is done.
func (r *Receiver) Begin(ctx context.Context, m Manifest) (have map[string]int64, err error) {
	if err := m.validate(); err != nil {
		return nil, err
	}
	r.begun = false
	r.Stop()
	r.failed = nil
	if err := r.fs.MkdirAll(r.dir, 0o700); err != nil {
		return nil, fmt.Errorf("begin snapshot %s: %w", m.ID, err)
	}
	if err := r.fs.RemoveAll(r.trashDir()); err != nil {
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
			err = checkFile(ctx, r.fs, r.dir, f, r.checked)
		}
		if ctx.Err() != nil { // the file may be good, and the next transfer can use it
			return nil, fmt.Errorf("begin snapshot %s: %w", m.ID, ctx.Err())
		}
		if err == nil {
			have[name] = f.Size
			continue
		}
		if err := r.fs.RemoveAll(r.fs.PathJoin(r.dir, name)); err != nil {
			return nil, fmt.Errorf("begin snapshot %s: %w", m.ID, err)
		}
	}
	r.missing, r.pending = map[string]int64{}, 0
	for _, f := range m.Files {
		if _, ok := have[f.Name]; !ok {
			r.missing[f.Name], r.pending = f.Size, r.pending+f.Size
		}
	}
	if err := r.requireSpace(SpaceNeeded(m.Bytes(), r.leave) - (m.Bytes() - r.pending)); err != nil {
		return nil, err
	}
	r.m, r.begun = m, true
	return have, nil
}

// Discard removes an abandoned transfer from dir, which can be reused immediately. The files are
// deleted in the background, because there may be many.
func Discard(fs vfs.FS, dir string) error {
	gone := NewReceiver(fs, dir).trashDir()
	err := fs.Rename(dir, gone)
	go func() { _ = fs.RemoveAll(gone) }()
	if err == nil || isNotExist(err) || errors.Is(err, iofs.ErrExist) {
		// ErrExist means that an earlier removal is still running. The next Discard or Begin cleans
		// up dir.
		return nil
	}
	return fmt.Errorf("discard %s: %w", dir, err)
}

// trashDir returns the path to which Complete and Discard move a directory before deleting it.
func (r *Receiver) trashDir() string { return r.dir + ".replaced" }

// File opens a file of the snapshot for writing. Writing more than the size in the manifest fails
// immediately, and Close fails unless size and hash match. The file is complete only when Wait has
// also succeeded: it is then synced, verified and renamed. Like Begin, File may return ErrNoSpace.
//
// Like vfs.File and unlike most writers, the result may modify the slice passed to Write.
func (r *Receiver) File(name string) (io.WriteCloser, error) {
	if !r.begun {
		return nil, fmt.Errorf("snapshot file %q: %w", name, ErrClosed)
	}
	want, err := r.m.file(name)
	if err != nil {
		return nil, err
	}
	if r.syncer != nil {
		r.failed = cmp.Or(r.failed, r.syncer.err())
	}
	if r.failed != nil {
		return nil, r.failed // fail early, for example if the disk is full
	}
	if err := r.requireSpace(r.pending + r.leave); err != nil { // others write to the disk too
		return nil, err
	}
	r.pending -= r.missing[name]
	delete(r.missing, name)
	part := r.fs.PathJoin(r.dir, name+partSuffix)
	f, err := r.fs.Create(part, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("snapshot file %s: %w", name, err)
	}
	return &fileWriter{r: r, f: f, part: part, want: want, hash: xxhash.New()}, nil
}

type fileWriter struct {
	r            *Receiver
	f            vfs.File
	part         string
	want         File
	size         int64
	writebackOff int64 // offset up to which writeback has been started
	hash         *xxhash.Digest
	err          error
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
	_, _ = w.hash.Write(b) // hash first, because a vfs.File may modify b
	n, err := w.f.Write(b)
	w.size += int64(n)
	if err == nil && w.size-w.writebackOff >= writebackBytes {
		err = w.startWriteback()
	}
	if err != nil {
		w.err = fmt.Errorf("snapshot file %s: %w", w.want.Name, err)
	}
	return n, w.err
}

// writebackBytes is how much of a file accumulates in the page cache before writeback is started.
const writebackBytes = 8 << 20

// startWriteback starts flushing the written data to disk, so that the later sync is fast.
func (w *fileWriter) startWriteback() (err error) {
	w.writebackOff = w.size
	if !w.r.noAsyncWriteback {
		w.r.noAsyncWriteback, err = w.f.SyncTo(w.size)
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
		err = mismatchError(w.want, w.size, found)
	}
	if err == nil && w.writebackOff == 0 { // a second call would wait for the running writeback
		err = w.startWriteback()
	}
	f := w.f
	w.f = nil
	if err != nil {
		w.err = errors.Join(err, f.Close(), w.r.fs.Remove(w.part))
		return w.err
	}
	w.err = fmt.Errorf("snapshot file %s: %w", w.want.Name, ErrClosed)
	if w.r.syncer == nil {
		w.r.syncer = newFileSyncer(w.r.fs, w.r.dir, w.r.checked)
	}
	w.r.syncer.files <- partFile{f, w.want}
	return nil
}

// Replaces records in the manifest the LSN up to which the log being replaced is part of the new
// history. Recovery needs it to finish the install after a crash. Call it before Complete.
func (r *Receiver) Replaces(known wal.LSN) { r.m.Known = known }

// Complete waits for all files, makes them durable, and renames the directory to target, replacing
// any snapshot there. On return, target durably holds the files and the manifest (see
// ReadManifest).
//
// It returns ErrIncomplete if a file is missing, and ErrCorrupt if a file was corrupted while being
// written. A corrupt file is removed, so that the next Begin reports it as missing.
func (r *Receiver) Complete(target string) error {
	if !r.begun {
		return fmt.Errorf("complete snapshot: %w", ErrClosed)
	}
	if err := r.complete(target); err != nil {
		return fmt.Errorf("complete snapshot %s: %w", r.m.ID, err)
	}
	r.begun = false
	return nil
}

func (r *Receiver) complete(target string) error {
	if err := r.Wait(); err != nil {
		return err
	}
	if errs := unknownFiles(r.fs, r.dir, r.m); len(errs) > 0 {
		return errors.Join(errs...)
	}
	for _, f := range r.m.Files { // contents were verified on arrival or by Begin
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

// install renames the incoming directory to target. An existing target is renamed before it is
// deleted, because a partly deleted one would be mistaken for a snapshot.
func (r *Receiver) install(target string) error {
	_, err := r.fs.Stat(target)
	switch {
	case err == nil:
		if err := r.fs.RemoveAll(r.trashDir()); err != nil {
			return err
		}
		if err := r.fs.Rename(target, r.trashDir()); err != nil {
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
	return r.fs.RemoveAll(r.trashDir())
}
