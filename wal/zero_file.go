package wal

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The sizes of the pieces in which a file is filled. Each piece is synced.
const (
	smallPiece = 128 << 10 // occupies the disk about as long as a commit
	largePiece = 8 << 20
)

// dueBytes returns how much of the next segment should be filled when off bytes of the current one
// are used: nothing up to five sixteenths of its size, and all from thirteen sixteenths.
func dueBytes(off, size int64) int64 { return 2 * (off - size*5/16) }

// zeroFile creates and syncs a zero-filled file.
//
// It writes small pieces past the page cache if it can. Filling pages would occupy the processor
// that serves the clients, and their sync would delay those of the log. Large pieces are faster, so
// it uses those while fewer bytes are filled than due returns, before the log has to wait.
func zeroFile(d *directory, path string, size int64, due func() int64) error {
	if err := d.fs.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	f, err := d.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	if err = errors.Join(fillWithZeros(f, size, due), f.Close()); err != nil {
		err = errors.Join(err, d.fs.Remove(path))
		return fmt.Errorf("prepare %s: %w", path, err)
	}
	return nil
}

func fillWithZeros(f vfs.File, size int64, due func() int64) (err error) {
	zeros := make([]byte, min(smallPiece, size))
	direct, canBypassCache := f.(syncWriter)
	if canBypassCache {
		err = zeroAndSync(f, size-1, size) // a direct write cannot extend the file
	}
	for from, to := int64(0), int64(0); err == nil && from < size; from = to {
		if canBypassCache && from >= due() {
			to = min(from+smallPiece, size)
			err = direct.WriteSync(zeros[:to-from], from)
		} else {
			to = min(from+largePiece, size)
			err = zeroAndSync(f, from, to)
		}
	}
	return err
}

func zeroAndSync(f vfs.File, from, to int64) error {
	if err := zeroRange(f, from, to); err != nil {
		return err
	}
	return f.Sync()
}
