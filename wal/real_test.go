package wal

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/crashmem"
)

// TestRealFiles exercises the full lifecycle of a log on the real file system.
func TestRealFiles(t *testing.T) {
	dir := t.TempDir()
	o := Options{Dir: filepath.Join(dir, "groups", "default", "wal"), Identity: testIdentity(), SegmentBytes: 64 << 10, MemoryBytes: 1}
	l, _ := testOpen(t, o)
	for range 10 {
		mustAppend(t, l, chain(t, l.End(), 5, 2, 5000, FrameOptions{})...)
		if _, err := l.TruncateHead(max(l.End().LSN, 30) - 30); err != nil {
			t.Fatal(err)
		}
	}
	cutAt, err := l.PositionAt(91)
	if err != nil {
		t.Fatal(err)
	}
	saved := filepath.Join(dir, "groups", "default", "diverged")
	if _, err := l.TruncateTail(cutAt, SaveOptions{Dir: saved}); err != nil {
		t.Fatal(err)
	}
	appendChain(t, l, 20, 4000)
	want, start, end := readAll(t, l, l.Start().LSN), l.Start(), l.End()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	rep, err := Verify(vfs.Default, o.Dir, VerifyOptions{})
	if err != nil || rep.End != end || rep.Tail != TailClean {
		t.Fatalf("%+v, %v", rep, err)
	}
	l, rec := testOpen(t, o)
	if rec.Start != start || rec.End != end || !rec.Clean {
		t.Fatalf("%+v", rec)
	}
	sameFrames(t, readAll(t, l, start.LSN), want)
	if list, err := ListDiverged(vfs.Default, saved); err != nil || len(list) != 1 || list[0].From != cutAt {
		t.Fatalf("%+v, %v", list, err)
	}
	if err := l.Reset(Position{Epoch: 7, LSN: 1000, Hash: 1}, SaveOptions{}); err != nil {
		t.Fatal(err)
	}
	appendChain(t, l, 3, 100)
}

// TestTailOfAnotherVersion checks that a valid final frame in a newer format is not treated as a
// torn write (H5).
// Faults: H5 (a frame of a newer version)
func TestTailOfAnotherVersion(t *testing.T) {
	fs, o, frames, end := smallLog(t)
	path := o.Dir + "/" + segmentName(1)
	b := readRaw(t, fs, path)
	next := chain(t, frames[5].End(), 1, 1, 30, FrameOptions{})[0].Bytes
	copy(b[end:], next)
	b[end+3] = '2'
	sum := headerChecksum(b[end:])
	b[end+offCheck], b[end+offCheck+1] = byte(sum), byte(sum>>8)
	var e *CorruptError
	if _, err := reopen(t, b, o, frames); !errors.Is(err, ErrVersion) || !errors.As(err, &e) || e.Offset != int64(end) {
		t.Fatalf("%v", err)
	}
}

// TestFrameInsideAValue stores an encoded frame as a client value. If the enclosing frame is torn,
// recovery must not take the value as proof of corruption.
func TestFrameInsideAValue(t *testing.T) {
	fs, o, frames, end := smallLog(t)
	b := readRaw(t, fs, o.Dir+"/"+segmentName(1))
	forged := chain(t, Position{Epoch: 1, LSN: 1 << 40, Hash: 5}, 1, 1, 30, FrameOptions{})[0].Bytes
	outer, err := EncodeFrame(frames[5].End(), FrameOptions{Epoch: 1, Codec: CodecNone}, []Record{{Kind: KindEffects, Payload: append([]byte("value "), forged...)}})
	if err != nil {
		t.Fatal(err)
	}
	copy(b[end:], outer.Bytes)
	b[end+HeaderSize+4] ^= 1
	rec, err := reopen(t, b, o, frames)
	if err != nil || rec.End.LSN != 6 || !rec.Doubt || rec.Cut.First != 7 {
		t.Fatalf("%+v, %v", rec, err)
	}
}

// TestZerosInsideAValue covers client zeros that a compressor copies verbatim. If a bit in such a
// frame flips, recovery must not take the zeros as proof of a torn, unacknowledged write (R8).
// Faults: D9 (a bit flipped in the last frame)
func TestZerosInsideAValue(t *testing.T) {
	fs, o, frames, end := smallLog(t)
	log := readRaw(t, fs, o.Dir+"/"+segmentName(1))[:end]
	rng := seededRand(t)
	for _, codec := range []Codec{CodecS2, CodecZstd} {
		for _, zeros := range []int{100, 600, 3000} {
			for _, behind := range []int{0, 30} {
				value := append(bytes.Repeat([]byte("ten bytes."), 1000), randomBytes(rng, 300<<10)...)
				value = append(append(value, make([]byte, zeros)...), randomBytes(rng, behind)...)
				f, err := EncodeFrame(frames[5].End(), FrameOptions{Epoch: 1, Codec: codec}, []Record{{Kind: KindEffects, Payload: value}})
				if err != nil {
					t.Fatal(err)
				}
				b := append(slices.Clone(log), f.padded...)
				b[end+HeaderSize+20000] ^= 1
				rec, err := reopen(t, b, o, frames)
				if err != nil || rec.End.LSN != 6 || !rec.Doubt {
					t.Errorf("%d zeros and %d bytes in a frame of codec %v: %+v, %v", zeros, behind, f.Codec, rec, err)
				}
			}
		}
	}
}

// TestFrameInsideARecycledValue is like TestFrameInsideAValue for a stale value in a recycled
// segment, after the start of its enclosing frame has been overwritten.
func TestFrameInsideARecycledValue(t *testing.T) {
	fs := crashmem.New()
	o := testOptions(fs)
	l, _ := testOpen(t, o)
	forged := chain(t, Position{Epoch: 1, LSN: 1 << 40, Hash: 5}, 1, 1, 30, FrameOptions{})[0].Bytes
	value := append(randomBytes(seededRand(t), 3000), forged...)
	for range 30 {
		f, err := EncodeFrame(l.End(), FrameOptions{Epoch: 1}, []Record{{Kind: KindEffects, Payload: value}})
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, f)
		waitPreallocated(l)
		if _, err := l.TruncateHead(l.End().LSN); err != nil {
			t.Fatal(err)
		}
		crashed := o
		crashed.FS = fs.CrashClone(vfs.CrashCloneCfg{})
		if _, rec := testOpen(t, crashed); rec.End != l.End() || rec.Doubt {
			t.Fatalf("%+v, want the end %v", rec, l.End())
		}
	}
}
