package wal

import (
	"bytes"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// pieceCounter counts the bytes that are written past the page cache, and the largest such write.
type pieceCounter struct {
	*blockFile
	direct, largest int
}

func (f *pieceCounter) WriteSync(b []byte, off int64) error {
	f.direct += len(b)
	f.largest = max(f.largest, len(b))
	return f.blockFile.WriteSync(b, off)
}

func TestFileIsFilledInSmallPiecesUnlessItIsBehind(t *testing.T) {
	const size = largePiece + 3*smallPiece
	for due, wantDirect := range map[int64]int{0: size, 1: 3 * smallPiece, allDue(): 0} {
		fs := vfs.NewMem()
		plain, err := fs.OpenReadWrite("file", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		// Old content shows any byte that is left out, which would be a hole in a new file.
		if err := writeAt(plain, bytes.Repeat([]byte{1}, size), 0); err != nil {
			t.Fatal(err)
		}
		f := &pieceCounter{blockFile: &blockFile{File: plain}}
		if err := fillWithZeros(f, size, func() int64 { return due }); err != nil {
			t.Fatal(err)
		}
		if f.direct != wantDirect || f.largest > smallPiece {
			t.Errorf("with %d bytes due, %d were written directly, up to %d at once", due, f.direct, f.largest)
		}
		got, err := io.ReadAll(io.NewSectionReader(plain, 0, 2*size))
		if err != nil || !bytes.Equal(got, make([]byte, size)) {
			t.Errorf("with %d bytes due, the file is not %d zeros: %v", due, size, err)
		}
	}
}

func TestNextSegmentIsDueBeforeTheCurrentOneIsFull(t *testing.T) {
	const size = 64 << 20
	if due := dueBytes(size/4+maxWriteBytes, size); due > 0 {
		t.Errorf("%d bytes are due just after the request", due)
	}
	if due := dueBytes(size*7/8, size); due < size {
		t.Errorf("only %d bytes are due near the end", due)
	}
}
