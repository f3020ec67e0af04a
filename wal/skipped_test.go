package wal

import (
	"context"
	"errors"
	"io"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/crashmem"
)

// skippableLog returns a closed log, and options that skip all its full segments.
func skippableLog(t *testing.T) (*crashmem.FS, Options, []*Frame, []SegmentInfo) {
	t.Helper()
	fs, o, frames, segments := intactLog(t)
	l, _ := testOpen(t, o)
	o.SkipBefore = l.End().LSN
	if err := errors.Join(l.SaveEpochs(), l.Close()); err != nil {
		t.Fatal(err)
	}
	return fs, o, frames, segments
}

func countSkipped(l *Log) (n int) {
	for _, s := range l.Segments() {
		if s.Skipped {
			n++
		}
	}
	return n
}

func TestSkippedSegmentsAreReadOnlyWhenUsed(t *testing.T) {
	_, o, frames, segments := skippableLog(t)
	want, err := ReadEpochs(o.FS, o.Dir, func(*Frame) {})
	if err != nil {
		t.Fatal(err)
	}
	l, _ := testOpen(t, o)
	if got, err := l.Epochs(); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("epochs %v, %v; want %v", got, err, want)
	}
	for _, b := range want.List {
		if f, err := l.FrameAt(b.First.LSN); err != nil || f.End() != b.First {
			t.Fatalf("first frame of %v: %v, %v", b, f, err)
		}
	}
	if got := countSkipped(l); got != len(segments)-1 {
		t.Fatalf("%d of %d segments are unread", got, len(segments))
	}
	sameFrames(t, readAll(t, l, 0), frames)
	for i, s := range l.Segments() {
		if s.Skipped || s.Bytes != segments[i].Bytes {
			t.Errorf("after reading: %+v, want %+v", s, segments[i])
		}
	}
}

func TestOpenReadsWhatTheCallerNeeds(t *testing.T) {
	_, o, _, segments := skippableLog(t)
	o.SkipBefore = segments[1].Last
	if _, rec := testOpen(t, o); rec.Skipped != segments[0].Last {
		t.Fatalf("skipped up to LSN %d, want %d", rec.Skipped, segments[0].Last)
	}
}

// TestDamageInSkippedSegmentsIsNeverRead holds R8 for all the kinds of damage of TestFill.
func TestDamageInSkippedSegmentsIsNeverRead(t *testing.T) {
	mem, o, frames, segments := skippableLog(t)
	rng, refused := seededRand(t), 0
	for i := range 200 {
		fs := mem.CrashClone(vfs.CrashCloneCfg{})
		o.FS = fs
		what := corruptLog(t, fs, segments, rng, i)
		l, _, _ := openAndRepair(t, o, Position{}, frames)
		for _, want := range frames {
			switch got, err := l.FrameAt(want.First); {
			case errors.Is(err, ErrCorrupt):
				refused++
			case err != nil:
				t.Fatalf("%s: %v", what, err)
			default:
				sameFrames(t, []*Frame{got}, []*Frame{want})
			}
		}
		scrubAndFill(t, l, frames)
		sameFrames(t, readAll(t, l, 0), frames)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		whole := o
		whole.SkipBefore = 0
		testOpen(t, whole)
	}
	if refused == 0 {
		t.Fatal("no skipped segment was damaged")
	}
}

func scrubAndFill(t *testing.T, l *Log, frames []*Frame) {
	t.Helper()
	for _, s := range l.Segments() {
		for fills := 0; ; fills++ {
			h, err := l.Scrub(t.Context(), s.Seq, unpaced)
			if err != nil || fills > 10 {
				t.Fatalf("after %d repairs: %v, %v", fills, h, err)
			}
			if h == nil {
				break
			}
			fillFrom(t, l.o, *h, frames, func(h Hole, r io.Reader) error { return l.Fill(h, r, "diverged") })
		}
	}
}

// A file from before a truncation has valid frames, which belong to another history.
func TestSkippedSegmentOfAnotherHistoryIsNeverRead(t *testing.T) {
	fs, o, frames, segments := skippableLog(t)
	file := readRaw(t, fs, segments[1].Path)[:segmentHeaderSize]
	head, err := decodeSegmentHead(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range chain(t, head.Prev, int(segments[1].Last-head.Prev.LSN), 1, 20, FrameOptions{}) {
		file = append(file, f.Bytes...)
	}
	writeRaw(t, fs, segments[1].Path, file)
	l, _ := testOpen(t, o)
	r, err := l.NewReader(0)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for {
		f, err := r.TryNext()
		if errors.Is(err, ErrCorrupt) {
			break
		}
		if err != nil || f.First > head.Prev.LSN {
			t.Fatalf("read %v, %v", f, err)
		}
	}
	if err := l.VerifySkipped(0); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("verify: %v", err)
	}
	scrubAndFill(t, l, frames)
	sameFrames(t, readAll(t, l, 0), frames)
}

func TestTruncateIntoSkippedSegment(t *testing.T) {
	_, o, frames, _ := skippableLog(t)
	l, _ := testOpen(t, o)
	if _, err := l.TruncateTail(frames[2].End(), SaveOptions{Dir: "diverged"}); err != nil {
		t.Fatal(err)
	}
	later := chain(t, l.End(), 60, 1, 900, FrameOptions{Epoch: 9})
	mustAppend(t, l, later...)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, _ = testOpen(t, o)
	if e, err := l.Epochs(); err != nil || len(e.List) != 2 || e.List[1].First != later[0].End() {
		t.Fatalf("epochs %v, %v", e, err)
	}
	sameFrames(t, readAll(t, l, 0), append(frames[:3], later...))
}

func TestOnlyPlainSegmentsAreRecycledUnread(t *testing.T) {
	o := testOptions(vfs.NewMem())
	o.SegmentBytes = 8 << 10
	l, _ := testOpen(t, o)
	inner := appendChain(t, l, 12, 900)[0]
	outer, err := EncodeFrame(l.End(), FrameOptions{Epoch: 1, Codec: CodecNone, Time: inner.Time},
		[]Record{{LSN: l.End().LSN + 1, Kind: KindEffects, Payload: inner.Bytes}})
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, outer)
	appendChain(t, l, 20, 900)
	for _, s := range l.mu.segs[1:] {
		if holds := s == l.segmentOf(outer.First); s.plain == holds {
			t.Errorf("segment %d: plain %v, holds a frame %v", s.seq, s.plain, holds)
		}
	}
}

func TestFramesAfterAHoleInASkippedSegmentAreRead(t *testing.T) {
	fs, o, frames, segments := skippableLog(t)
	file := readRaw(t, fs, segments[0].Path)
	file[segmentHeaderSize+HeaderSize] ^= 1
	writeRaw(t, fs, segments[0].Path, file)
	l, _ := testOpen(t, o)
	sameFrames(t, readAll(t, l, frames[0].Last()), frames[1:])
	if at, err := l.PositionAt(frames[0].Last()); err != nil || at != frames[0].End() {
		t.Errorf("position after the hole: %v, %v", at, err)
	}
	if len(l.NotifyDamage()) == 0 || l.Damage() == nil {
		t.Error("the read did not report the hole")
	}
}

func TestScrubFindsAHoleWhileAnotherIsFilled(t *testing.T) {
	fs, o, frames, segments := skippableLog(t)
	for _, s := range segments[:2] {
		file := readRaw(t, fs, s.Path)
		file[s.Bytes-1] ^= 1
		writeRaw(t, fs, s.Path, file)
	}
	l, _ := testOpen(t, o)
	second, err := l.Scrub(t.Context(), segments[1].Seq, func(ctx context.Context, _ int) error {
		first, err := l.Scrub(ctx, segments[0].Seq, unpaced)
		if first == nil {
			return err
		}
		return l.Fill(*first, peerFrames(frames, *first), "diverged")
	})
	if second == nil || err != nil {
		t.Fatalf("found %v, %v", second, err)
	}
}
