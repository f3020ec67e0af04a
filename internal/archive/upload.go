package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

var errFileChanged = fmt.Errorf(
	"%w: the file has changed on this node's disk; run replctl verify", ErrDamaged)

// uploader stores the files of one backup. It is safe for concurrent use.
type uploader struct {
	*Archive
	fs        vfs.FS
	damaged   map[string]bool                     // see [Notes]
	earlier   map[string]int                      // see [knownFiles]
	checkFile func(context.Context, string) error // see [BackupSource]
	// copyFailed is set if the store has failed to copy an object, so that it is not asked again.
	copyFailed atomic.Bool
	// locked is set by the first refusal, so that not every file is sent twice.
	locked atomic.Bool
}

// upload ensures that a file has an object that a restore can read, and sets f.Object. It returns
// the number of bytes uploaded.
func (u *uploader) upload(ctx context.Context, path string, f *File) (int64, error) {
	known := f.Object != ""
	if !known {
		if err := u.identify(ctx, path, f); err != nil {
			return 0, err
		}
	}
	ids, next, err := u.locate(ctx, f.Object)
	if err != nil {
		return 0, err
	}
	id := ids[0]
	if !u.damaged[id] {
		if reused, err := u.reuse(ctx, id, f.Size); reused || err != nil {
			return 0, err
		}
		if id == f.Object && u.copyEarlier(ctx, *f) {
			return 0, nil
		}
	}
	if known {
		if err := u.identify(ctx, path, f); err != nil {
			return 0, err
		}
	}
	return f.Size, u.replace(ctx, path, *f, id, next)
}

// identify checks a file and sets both of its hashes, which must match those that it has. They come
// from the same read, so the upload needs to verify only the cheap one.
func (u *uploader) identify(ctx context.Context, path string, f *File) error {
	if u.checkFile != nil {
		if err := u.checkFile(ctx, f.Name); err != nil {
			return err
		}
	}
	h, sum := u.hasher(), xxhash.New()
	n, err := copyLocalFile(ctx, u.fs, path, io.MultiWriter(h, sum))
	if err != nil {
		return err
	}
	object, checksum := hexSum(h), wal.Hash(sum.Sum64())
	if n != f.Size || (f.Object != "" && f.Object != object) || (f.Hash != 0 && f.Hash != checksum) {
		return errFileChanged
	}
	f.Object, f.Hash = object, checksum
	return nil
}

// replace uploads a file as id, which earlier releases may need, or else as the copy next.
func (u *uploader) replace(ctx context.Context, path string, f File, id string, next int) error {
	if !u.locked.Load() {
		if err := u.putObject(ctx, path, f, id); !IsRefused(err) {
			return err
		}
		u.locked.Store(true)
	}
	_, err := u.store.Stat(ctx, u.objectKey(objectName(id)))
	switch {
	case errors.Is(err, ErrNotFound) && !u.damaged[id]:
		return u.putObject(ctx, path, f, id)
	case err != nil && !errors.Is(err, ErrNotFound):
		return err
	}
	return u.putObject(ctx, path, f, copyID(f.Object, u.unnoted(f.Object, next)))
}

// unnoted skips the numbers of copies whose note of damage has outlived them.
func (u *uploader) unnoted(object string, number int) int {
	for u.damaged[copyID(object, number)] {
		number++
	}
	return number
}

// reuse reports whether a new backup can rely on a stored object. It renews an old one, so that a
// lifecycle rule does not delete it before that backup.
func (u *uploader) reuse(ctx context.Context, id string, size int64) (bool, error) {
	key := u.objectKey(objectName(id))
	i, err := u.store.Stat(ctx, key)
	switch {
	case errors.Is(err, ErrNotFound):
		return false, nil
	case err != nil || i.Size != u.storedSize(size) || i.Cold:
		return false, err
	case i.needsRenewal(time.Now()):
		return u.store.Renew(ctx, key) == nil, ctx.Err()
	}
	return true, nil
}

// putObject uploads a file, and removes the note that its object is damaged.
func (u *uploader) putObject(ctx context.Context, path string, f File, id string) error {
	r, err := u.fs.Open(path)
	if err != nil {
		return err
	}
	defer r.Close()
	content := &verifyingReader{r: r, hash: xxhash.New(), want: f.Hash, left: f.Size}
	err = u.put(ctx, objectName(id), content, f.Size)
	switch {
	case err == nil && u.damaged[id]:
		return u.store.Delete(ctx, u.objectKey(damagedNote(id)))
	case IsRefused(err) && !u.damaged[id]:
		// Another backup, or another file with this content, may have come first.
		if reused, statErr := u.reuse(ctx, id, f.Size); reused || statErr != nil {
			return statErr
		}
	}
	return err
}

// verifyingReader withholds the end of a file that does not have the expected hash. The upload then
// fails, instead of leaving a wrong object that the store may not allow to delete.
type verifyingReader struct {
	r    io.Reader
	hash hash.Hash64
	want wal.Hash
	left int64 // bytes
	err  error
}

// Read implements [io.Reader].
func (v *verifyingReader) Read(p []byte) (int, error) {
	if v.left == 0 || v.err != nil {
		return 0, cmp.Or(v.err, io.EOF)
	}
	n, err := v.r.Read(p[:min(int64(len(p)), v.left)])
	v.hash.Write(p[:n])
	v.left -= int64(n)
	if (v.left == 0 || err == io.EOF) && wal.Hash(v.hash.Sum64()) != v.want {
		v.err = errFileChanged
		return 0, v.err
	}
	return n, err
}
