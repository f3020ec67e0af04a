package wal

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/seed"
)

// verifyDetectsChange reports whether Verify detects that the log was modified.
func verifyDetectsChange(t *testing.T, fs vfs.FS, want Position) bool {
	t.Helper()
	rep, err := Verify(fs, "wal", VerifyOptions{})
	return err != nil || len(rep.Problems) > 0 || rep.End != want
}

// withFlippedBit flips one bit of the byte at offset at, calls fn, and restores the file.
func withFlippedBit(t *testing.T, fs vfs.FS, path string, whole []byte, at int, fn func()) {
	t.Helper()
	b := append([]byte(nil), whole...)
	b[at] ^= 1 << (at % 8)
	writeRaw(t, fs, path, b)
	fn()
	writeRaw(t, fs, path, whole)
}

// Verify detects a flipped bit in any byte of a small log, in the segment header and in the frames.
func TestVerifyFindsEveryFlip(t *testing.T) {
	t.Parallel()
	crashed, o, frames, end := smallLog(t)
	path := o.Dir + "/" + segmentName(1)
	whole := readRaw(t, crashed, path)
	fs := vfs.NewMem()
	if err := fs.MkdirAll(o.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	writeRaw(t, fs, path, whole)
	want := frames[len(frames)-1].End()
	if verifyDetectsChange(t, fs, want) {
		t.Fatal("the log is not sound")
	}
	for at := range end {
		withFlippedBit(t, fs, path, whole, at, func() {
			if !verifyDetectsChange(t, fs, want) {
				t.Errorf("a flipped bit in byte %d of %d is not found", at, end)
			}
		})
	}
}

// Verify detects flipped bits at sampled offsets in a log of many segments.
func TestVerifyFindsFlipsInLargeLog(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	o := testOptions(fs)
	o.SegmentBytes = 256 << 10
	l, err := openLog(o)
	if err != nil {
		t.Fatal(err)
	}
	frames := chain(t, Position{}, 300, 4, 4<<10, FrameOptions{})
	mustAppend(t, l, frames...)
	segments := l.Segments()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	want := frames[len(frames)-1].End()
	if len(segments) < 8 || verifyDetectsChange(t, fs, want) {
		t.Fatalf("%d segments", len(segments))
	}
	names, err := fs.List(o.Dir)
	if err != nil {
		t.Fatal(err)
	}
	sizes := map[string]int64{}
	for i, s := range segments {
		sizes[segmentName(uint64(i+1))] = s.Bytes
	}
	rounds := 60
	if testing.Short() {
		rounds = 10
	}
	seed := seed.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	for range rounds {
		name := segmentName(uint64(1 + rnd.IntN(len(segments))))
		path := o.Dir + "/" + name
		whole := readRaw(t, fs, path)
		at := rnd.IntN(int(sizes[name]))
		withFlippedBit(t, fs, path, whole, at, func() {
			if !verifyDetectsChange(t, fs, want) {
				t.Errorf("seed %d: a flipped bit in byte %d of %s, %d bytes, is not found (%v)", seed, at, name, sizes[name], names)
			}
		})
	}
}

func openLog(o Options) (*Log, error) {
	l, _, err := Open(o)
	return l, err
}
