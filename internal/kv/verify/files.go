package verify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A state directory contains these files:
//
//   - NNNNNN.sst holds rows. Every block has a checksum, and all are verified.
//   - MANIFEST-NNNNNN lists the tables. Pebble treats an unreadable record as the end of the file
//     and would silently open an older or empty state, so the whole file must be readable here.
//   - marker.* files are empty; only their names matter.
//   - OPTIONS-NNNNNN (the settings at the last open, as text), NNNNNN.log (Pebble's WAL, which is
//     disabled) and LOCK (empty) are not part of the state.
//
// Copies that leave a node (snapshots, retained checkpoints, backups) have their own manifest with
// a hash of every file, including these.

// IsAuxiliaryFile reports whether a file's content is not part of the state.
func IsAuxiliaryFile(name string) bool {
	return strings.HasPrefix(name, "OPTIONS-") || strings.HasSuffix(name, ".log") || name == "LOCK"
}

// Manifest checks that a MANIFEST is readable to its end. Zeros after the last record are
// preallocated space.
func Manifest(fs vfs.FS, path string) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	r := record.NewReader(f, 0)
	good := int64(0)
	for {
		rec, err := r.Next()
		if err == nil {
			_, err = io.Copy(io.Discard, rec)
		}
		if err == nil {
			good = r.Offset()
			continue
		}
		if good == info.Size() && errors.Is(err, io.EOF) {
			return nil
		}
		rest := make([]byte, min(info.Size()-good, 1<<20))
		for at := good; at < info.Size(); {
			n, rerr := f.ReadAt(rest, at)
			for i, b := range rest[:n] {
				if b != 0 {
					return fmt.Errorf("unreadable after byte %d of %d (unexpected data at byte %d): %w; "+
						"Pebble would ignore the rest of the file; if this follows a power failure, start the node to recover",
						good, info.Size(), at+int64(i), err)
				}
			}
			if at += int64(n); n == 0 {
				return errors.Join(rerr, io.ErrUnexpectedEOF)
			}
		}
		return nil
	}
}

// Table checks every block of a table, including blocks that no read would touch.
func Table(ctx context.Context, fs vfs.FS, path string, o sstable.ReaderOptions) error {
	return withTable(ctx, fs, path, o, func(_ vfs.File, r *sstable.Reader) error { return r.ValidateBlockChecksums() })
}

// withTable opens a table for the duration of fn.
func withTable(
	ctx context.Context, fs vfs.FS, path string, o sstable.ReaderOptions, fn func(vfs.File, *sstable.Reader) error,
) error {
	f, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	r, err := sstable.NewReader(ctx, readable, o)
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	return errors.Join(fn(f, r), r.Close())
}
