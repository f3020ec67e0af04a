package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// lockName is Pebble's directory lock file. It is not part of the state.
const lockName = "LOCK"

// readBufferSize is large enough for efficient disk reads, and small enough to fit in the CPU cache
// and allow prompt cancellation.
const readBufferSize = 256 << 10

// buffers pools the read buffers, because allocating one costs more than processing its contents.
var buffers = sync.Pool{New: func() any { return new([readBufferSize]byte) }}

// hashFile returns the size and hash of a file. If step is not nil, it is called with the size of
// each read.
func hashFile(ctx context.Context, fs vfs.FS, path string, step func(n int)) (size int64, hash wal.Hash, err error) {
	f, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	h := xxhash.New()
	b := buffers.Get().(*[readBufferSize]byte)
	defer buffers.Put(b)
	buf := b[:]
	for {
		if err := ctx.Err(); err != nil {
			return size, 0, err
		}
		n, err := f.Read(buf)
		_, _ = h.Write(buf[:n]) // a hash does not fail
		size += int64(n)
		if step != nil {
			step(n)
		}
		if errors.Is(err, io.EOF) {
			return size, wal.Hash(h.Sum64()), nil
		}
		if err != nil {
			return size, 0, err
		}
	}
}

// checkFile verifies the size and hash of a file against its manifest entry. step is as in
// [hashFile].
func checkFile(ctx context.Context, fs vfs.FS, dir string, want File, step func(n int)) error {
	size, hash, err := hashFile(ctx, fs, fs.PathJoin(dir, want.Name), step)
	switch {
	case isNotExist(err):
		return fmt.Errorf("%w: file %s is missing", ErrIncomplete, want.Name)
	case err != nil:
		return fmt.Errorf("file %s: %w", want.Name, err)
	case size != want.Size || hash != want.Hash:
		return mismatchError(want, size, hash)
	}
	return nil
}

func mismatchError(want File, size int64, hash wal.Hash) error {
	return fmt.Errorf("%w: %s: expected %d bytes with hash %s, found %d with %s", ErrCorrupt, want.Name, want.Size, want.Hash, size, hash)
}

// Check verifies that dir contains exactly the files in m, with the right contents. It ignores the
// manifest file and the lock file, and modifies nothing. The error joins all problems found, which
// wrap ErrCorrupt, ErrIncomplete or ErrUnknownFile.
func Check(fs vfs.FS, dir string, m Manifest) error {
	if err := m.validate(); err != nil {
		return err
	}
	errs := unknownFiles(fs, dir, m)
	for _, f := range m.Files {
		if err := checkFile(context.Background(), fs, dir, f, nil); err != nil {
			errs = append(errs, err)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("check snapshot %s in %s: %w", m.ID, dir, err)
	}
	return nil
}

func unknownFiles(fs vfs.FS, dir string, m Manifest) []error {
	names, err := fs.List(dir)
	if err != nil {
		return []error{err}
	}
	known := make(map[string]bool, len(m.Files))
	for _, f := range m.Files {
		known[f.Name] = true
	}
	var errs []error
	for _, name := range names {
		if !known[name] && name != ManifestName && name != lockName {
			errs = append(errs, fmt.Errorf("%w: %q", ErrUnknownFile, name))
		}
	}
	return errs
}
