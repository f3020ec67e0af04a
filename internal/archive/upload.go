package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errFileChanged = fmt.Errorf(
	"%w: the file has changed on this node's disk; run replctl verify", ErrDamaged)

// uploader stores the files of one backup. It is safe for concurrent use.
type uploader struct {
	*Archive
	fs      vfs.FS
	damaged map[string]bool // see [Notes]
}

// upload ensures that a file has an object that a restore can read, and sets f.Object. It returns
// the number of bytes uploaded.
func (u *uploader) upload(ctx context.Context, path string, f *File) (int64, error) {
	if f.Object == "" {
		h := u.hasher()
		if n, err := copyLocalFile(ctx, u.fs, path, h); err != nil || n != f.Size {
			return 0, errors.Join(err, sizeError(n, f.Size))
		}
		f.Object = hexSum(h)
	}
	id := f.Object
	if !u.damaged[id] {
		if reused, err := u.reuse(ctx, id, f.Size); reused || err != nil {
			return 0, err
		}
	}
	return f.Size, u.putObject(ctx, path, *f, id)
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
	content := &verifyingReader{r: r, hash: u.hasher(), want: f.Object, left: f.Size}
	err = u.put(ctx, objectName(id), content, f.Size)
	switch {
	case err == nil && u.damaged[id]:
		// If the note stays, the next backup only uploads the object again.
		_ = u.store.Delete(ctx, u.objectKey(damagedNote(id)))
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
	hash hash.Hash
	want string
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
	if (v.left == 0 || err == io.EOF) && hexSum(v.hash) != v.want {
		v.err = errFileChanged
		return 0, v.err
	}
	return n, err
}
