package marked

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/s2"

	"repld/internal/base/durable"
	"repld/wal"
)

// Marker is part of each value that must not remain.
const Marker = "Zq7xErased"

func has(b []byte) bool { return bytes.Contains(b, []byte(Marker)) }

// Files lists the files of a tree that have the marker: raw, in a frame at any offset, or in any
// block of a table. It ignores files that are deleted meanwhile.
func Files(disk vfs.FS, path string) (found []string, err error) {
	info, err := disk.Stat(path)
	switch {
	case err != nil:
	case info.IsDir():
		var names []string
		names, err = disk.List(path)
		for _, name := range slices.Sorted(slices.Values(names)) {
			more, err := Files(disk, disk.PathJoin(path, name))
			if err != nil {
				return nil, err
			}
			found = append(found, more...)
		}
	case info.Size() > 0:
		var marked bool
		if marked, err = inFile(disk, path); marked {
			found = []string{path}
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return found, nil
}

func inFile(disk vfs.FS, path string) (bool, error) {
	const tableMagic = "\xf0\x9f\xaa\xb3\xf0\x9f\xaa\xb3"
	b, err := durable.ReadFile(disk, path, 1<<30)
	switch {
	case err != nil:
		return false, err
	case has(b) || inFrames(b):
		return true, nil
	case bytes.HasSuffix(b, []byte(tableMagic)):
		return inTable(b)
	}
	return false, nil
}

func inFrames(b []byte) (found bool) {
	for magic := []byte("RPF1"); !found && bytes.Contains(b, magic); b = b[1:] {
		b = b[bytes.Index(b, magic):]
		if f, err := wal.ReadFrame(bytes.NewReader(b), wal.MaxFrameBytes); err == nil {
			_ = f.Each(func(r wal.Record) error { // ReadFrame has checked it
				found = found || has(r.Payload)
				return nil
			})
		}
	}
	return found
}

// inTable also reads the keys, because a block stores their common prefixes apart.
func inTable(b []byte) (found bool, _ error) {
	file := new(objstorage.MemObj)
	if err := file.Write(bytes.Clone(b)); err != nil {
		return false, err
	}
	r, err := sstable.NewReader(context.Background(), file, pebble.DefaultOptions().MakeReaderOptions())
	if err != nil {
		return false, err
	}
	defer r.Close()
	l, err := r.Layout()
	if err != nil {
		return false, err
	}
	blocks := slices.Concat(l.Index, l.ValueBlock, []block.Handle{l.TopIndex, l.RangeDel, l.Properties})
	for _, data := range l.Data {
		blocks = append(blocks, data.Handle)
	}
	for _, h := range blocks {
		if end := h.Offset + h.Length; h.Length > 0 && b[end] != byte(block.NoCompressionIndicator) {
			raw, err := s2.Decode(nil, b[h.Offset:end])
			if err != nil || has(raw) {
				return err == nil, err
			}
		}
	}
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return false, err
	}
	for row := it.First(); row != nil && !found; row = it.Next() {
		found = has(row.K.UserKey)
	}
	return found, it.Close()
}
