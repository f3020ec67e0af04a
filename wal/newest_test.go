package wal

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// R8: without peers, a file that ends inside a write opens only with consent. Verify does not
// know the size of a segment, and so cannot tell whether the first frame has made the file grow.
// Faults: D1 (the only copy of the newest segment is truncated at each byte)
func TestOnlyCopyRefusesAShortenedSegment(t *testing.T) {
	o := testOptions(vfs.NewMem())
	o.SegmentBytes, o.OnlyCopy = 8<<10, true
	l, _ := testOpen(t, o)
	var ends []int64
	for range 3 {
		mustAppend(t, l, chain(t, l.End(), 1, 1, 20, FrameOptions{})...)
		ends = append(ends, l.app.off)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	original := &directory{fs: o.FS, path: o.Dir}
	segment := readRaw(t, o.FS, original.join(segmentName(1)))
	for size := int64(segmentHeaderSize); size <= ends[2]+HeaderSize; size++ {
		o.FS = vfs.NewMem()
		dir := &directory{fs: o.FS, path: o.Dir}
		if err := errors.Join(o.FS.MkdirAll(o.Dir, 0o700), dir.markNewest(1)); err != nil {
			t.Fatal(err)
		}
		writeRaw(t, o.FS, dir.join(segmentName(1)), segment[:size])
		want := size >= ends[0]+HeaderSize && size < ends[2]+HeaderSize
		if _, err := Verify(o.FS, o.Dir, VerifyOptions{}); errors.Is(err, ErrCorrupt) != want {
			t.Fatalf("verify with %d bytes: %v", size, err)
		}
		want = want || (size >= segmentHeaderSize+HeaderSize && size < ends[0])
		l, rec, err := Open(o)
		if (err != nil) != want || (want && !strings.Contains(err.Error(), "move away the file newest")) {
			t.Fatalf("with %d bytes: %v", size, err)
		}
		if want {
			if err := o.FS.Remove(dir.join(newestFile)); err != nil {
				t.Fatal(err)
			}
			l, rec = testOpen(t, o)
		}
		if err := l.Close(); err != nil || (want && !rec.Doubt) {
			t.Fatalf("with %d bytes: %+v, %v", size, rec, err)
		}
	}
}

// A crash leaves such a file while a frame that exceeds the segment is being written.
func TestOnlyCopyOpensASegmentThatWasGrowing(t *testing.T) {
	o := testOptions(vfs.NewMem())
	o.SegmentBytes, o.OnlyCopy = 8<<10, true
	l, _ := testOpen(t, o)
	mustAppend(t, l, chain(t, l.End(), 1, 1, 32<<10, FrameOptions{})...)
	path := l.Segments()[0].Path
	if err := errors.Join(l.Close(), o.FS.Remove(o.FS.PathJoin(o.Dir, cleanFile))); err != nil {
		t.Fatal(err)
	}
	writeRaw(t, o.FS, path, readRaw(t, o.FS, path)[:12<<10])
	l, rec := testOpen(t, o)
	if err := l.Close(); err != nil || rec.Cut == nil || rec.End.LSN != 0 {
		t.Errorf("%+v, %v", rec, err)
	}
}
