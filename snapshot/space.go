package snapshot

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrNoSpace means that a snapshot does not fit on the receiver's disk.
var ErrNoSpace = errors.New("not enough disk space")

// SpaceNeeded returns the free space that admits a snapshot of the given size. A tenth is added for
// the compactions and the log that follow it, and leave is what other users of the disk need.
func SpaceNeeded(bytes, leave int64) int64 { return bytes + bytes/10 + leave }

// CheckSpace returns an error that wraps [ErrNoSpace] unless the file system of dir has the given
// number of bytes free. A file system that cannot tell passes.
func CheckSpace(fs vfs.FS, dir string, needed int64) error {
	u, err := fs.GetDiskUsage(dir)
	switch free := int64(u.AvailBytes); {
	case errors.Is(err, vfs.ErrUnsupported):
	case err != nil:
		return fmt.Errorf("free space of %s: %w", dir, err)
	case free < needed:
		return fmt.Errorf("%w: the copy needs %d MiB, and %d MiB are free in %s", ErrNoSpace, (needed-1)>>20+1, free>>20, dir)
	}
	return nil
}

// Leave sets how many bytes must remain free on the disk after the transfer; the default is 0.
func (r *Receiver) Leave(bytes int64) { r.leave = bytes }

// requireSpace abandons the transfer unless the given number of bytes is free. It deletes what has
// been received, which would otherwise occupy a disk that is short of space.
func (r *Receiver) requireSpace(needed int64) error {
	err := CheckSpace(r.fs, r.fs.PathDir(r.dir), needed)
	if !errors.Is(err, ErrNoSpace) {
		return err
	}
	r.Stop()
	r.begun = false
	return errors.Join(err, r.fs.RemoveAll(r.dir))
}
