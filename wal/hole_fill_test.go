package wal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"repld/internal/base/durable"
	"repld/test/support/crashmem"
)

// intactLog returns a closed log of several segments. Some of its writes have several frames, and
// one segment was recycled.
func intactLog(t *testing.T) (fs *crashmem.FS, o Options, frames []*Frame, segments []SegmentInfo) {
	t.Helper()
	fs = crashmem.New()
	o = testOptions(fs)
	o.SegmentBytes = 8 << 10
	l, _ := testOpen(t, o)
	for i := range 12 {
		mustAppend(t, l, chain(t, l.End(), 1+i%5, 1+i%2, 200+61*i, FrameOptions{Epoch: Epoch(1 + i/4)})...)
	}
	mustAppend(t, l, chain(t, l.End(), 3, 1, 150, FrameOptions{})...)
	mustAppend(t, l, chain(t, l.End(), 1, 1, 150, FrameOptions{})...)
	frames, segments = readAll(t, l, 0), l.Segments()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if len(segments) < 4 {
		t.Fatalf("%d segments", len(segments))
	}
	return fs, o, frames, segments
}

// peerFrames returns the frames that are missing in h, as a peer with the same history would.
func peerFrames(frames []*Frame, h Hole) io.Reader {
	var b bytes.Buffer
	for _, f := range frames {
		if f.First > h.From.LSN && f.Last() <= h.To.LSN {
			b.Write(f.Bytes)
		}
	}
	return &b
}

// openAndRepair opens a corrupt log, filling holes until Open succeeds. known is the position of
// the state.
func openAndRepair(t *testing.T, o Options, known Position, frames []*Frame) (*Log, Recovery, int) {
	t.Helper()
	o.KnownDurable = known.LSN
	for n := 0; ; n++ {
		l, rec, err := Open(o)
		if err == nil {
			return l, rec, n
		}
		h, holeErr := FindHole(o, known)
		if holeErr != nil || n > 10 {
			t.Fatalf("after %d repairs: open: %v; find: %v", n, err, holeErr)
		}
		fillFrom(t, o, h, frames, func(h Hole, r io.Reader) error { return Fill(o, h, r, "diverged") })
	}
}

// fillFrom fills a hole, extending it over the following frame if necessary.
func fillFrom(t *testing.T, o Options, h Hole, frames []*Frame, fill func(Hole, io.Reader) error) {
	t.Helper()
	err := fill(h, peerFrames(frames, h))
	for errors.Is(err, ErrRoom) {
		if h, err = h.Beyond(o); err == nil {
			err = fill(h, peerFrames(frames, h))
		}
	}
	if err != nil {
		t.Fatalf("fill %v: %v", h, err)
	}
}

// TestFill checks that a peer's frames repair any corruption of a closed log. The result has the
// same bytes, all records, and no Doubt (R8).
// Faults: D8, D12 (bits flipped, bytes overwritten, zeroed, and moved in a closed log); D13, D14 (a
// frame over another, a write that never happened); D19 (segments removed)
func TestFill(t *testing.T) {
	mem, o, frames, segments := intactLog(t)
	rng := seededRand(t)
	n := 400
	if testing.Short() {
		n = 80
	}
	for i := range n {
		fs := mem.CrashClone(vfs.CrashCloneCfg{})
		o.FS = fs
		what := corruptLog(t, fs, segments, rng, i)
		l, rec, repairs := openAndRepair(t, o, Position{}, frames)
		if rec.End != frames[len(frames)-1].End() || rec.Doubt {
			t.Fatalf("%s: log ends at %v with doubt %v after %d repairs", what, rec.End, rec.Doubt, repairs)
		}
		sameFrames(t, readAll(t, l, 0), frames)
		mustAppend(t, l, chain(t, l.End(), 3, 1, 900, FrameOptions{})...)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		// Corruption in a part of a join mark that readers do not need is reported but not
		// repaired.
		if _, err := Verify(fs, o.Dir, VerifyOptions{}); err != nil && !strings.Contains(err.Error(), "no record is missing") {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

// R8: the file after it must not make a lost segment look like one that was empty.
// Faults: D19 (the segment in use is removed after a crash)
func TestLostSegmentBeforeAPreallocatedOne(t *testing.T) {
	fs, o, _, segments := intactLog(t)
	last := segments[len(segments)-1]
	dir := &directory{fs: fs, path: o.Dir}
	writeRaw(t, fs, dir.join(segmentName(last.Seq+1)), make([]byte, o.SegmentBytes))
	if err := errors.Join(dir.markNewest(last.Seq), fs.Remove(dir.join(cleanFile)), fs.Remove(last.Path)); err != nil {
		t.Fatal(err)
	}
	if h, err := FindHole(o, Position{}); !errors.Is(err, ErrNoHole) || !strings.Contains(err.Error(), "move away") {
		t.Fatalf("hole %v: %v", h, err)
	}
	if err := fs.Remove(dir.join(newestFile)); err != nil {
		t.Fatal(err)
	}
	l, rec, _ := openAndRepair(t, o, Position{}, nil)
	if err := l.Close(); err != nil || !rec.Doubt {
		t.Errorf("after the remedy: %+v, %v", rec, err)
	}
}

func TestVerifyNoticesThatNoSegmentIsLeft(t *testing.T) {
	fs, o, _, _ := intactLog(t)
	dir := &directory{fs: fs, path: o.Dir}
	listed, err := listDir(fs, o.Dir)
	for _, seq := range listed.segments {
		err = errors.Join(err, fs.Remove(dir.join(segmentName(seq))))
	}
	if err := errors.Join(err, dir.markNewest(4), fs.Remove(dir.join(cleanFile))); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(fs, o.Dir, VerifyOptions{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v", err)
	}
}

// corruptLog corrupts the log in one of several ways. It never removes the first file, which would
// only look like a trimmed log.
func corruptLog(t *testing.T, fs vfs.FS, segments []SegmentInfo, rng *rand.Rand, kind int) string {
	s := segments[rng.IntN(len(segments))]
	b := readRaw(t, fs, s.Path)
	off := rng.Int64N(s.Bytes)
	n := min(1+rng.Int64N(1500), s.Bytes-off)
	what := ""
	switch kind % 6 {
	case 0:
		b[off] ^= 1 << rng.IntN(8)
		what = fmt.Sprintf("bit at %d", off)
	case 1:
		copy(b[off:off+n], randomBytes(rng, int(n)))
		what = fmt.Sprintf("%d random bytes at %d", n, off)
	case 2:
		clear(b[off : off+n])
		what = fmt.Sprintf("%d zeros at %d", n, off)
	case 3:
		copy(b[off:off+n], b[segmentHeaderSize:])
		what = fmt.Sprintf("%d bytes of the beginning at %d", n, off)
	case 4:
		b = b[:off]
		what = fmt.Sprintf("cut at %d", off)
	case 5:
		if s.Seq != segments[0].Seq {
			if err := fs.Remove(s.Path); err != nil {
				t.Fatal(err)
			}
			return fmt.Sprintf("segment %d removed", s.Seq)
		}
	}
	writeRaw(t, fs, s.Path, b)
	return fmt.Sprintf("segment %d: %s", s.Seq, what)
}

// TestFillKnown checks that corruption after the last valid frame is repaired up to the position of
// the state. Doubt is set, because more records may have followed.
// Faults: D9 (the last acked frames overwritten, the state proves one of them)
func TestFillKnown(t *testing.T) {
	mem, o, frames, segments := intactLog(t)
	o.FS = mem
	last := segments[len(segments)-1]
	if last.Last-last.First < 2 {
		t.Fatalf("%+v", last)
	}
	if err := mem.Remove(mem.PathJoin(o.Dir, cleanFile)); err != nil {
		t.Fatal(err)
	}
	b := readRaw(t, mem, last.Path)
	copy(b[segmentHeaderSize:last.Bytes], randomBytes(seededRand(t), int(last.Bytes-segmentHeaderSize)))
	writeRaw(t, mem, last.Path, b)
	known := frames[len(frames)-2].End()
	l, rec, n := openAndRepair(t, o, known, frames)
	if n != 1 || rec.End != known || !rec.Doubt {
		t.Fatalf("%d repairs, end %v, want %v; doubt %v", n, rec.End, known, rec.Doubt)
	}
	sameFrames(t, readAll(t, l, 0), frames[:len(frames)-1])
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestFillForeign checks that Fill leaves the log unchanged if it gets too few frames, or frames of
// a different history.
func TestFillForeign(t *testing.T) {
	mem, o, frames, segments := intactLog(t)
	o.FS = mem
	flip(t, mem, segments[1].Path, segmentHeaderSize+HeaderSize+3)
	before := readRaw(t, mem, segments[1].Path)
	_, _, err := Open(o)
	if !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	h, err := FindHole(o, Position{})
	if err != nil {
		t.Fatal(err)
	}
	other := chain(t, h.From, int(h.To.LSN-h.From.LSN), 1, 300, FrameOptions{Epoch: 9})
	for name, r := range map[string]io.Reader{"other history": peerFrames(other, h), "nothing": &bytes.Buffer{}, "garbage": bytes.NewReader(randomBytes(seededRand(t), 500))} {
		if err := Fill(o, h, r, "diverged"); err == nil {
			t.Fatalf("%s was taken", name)
		}
		if !bytes.Equal(before, readRaw(t, mem, segments[1].Path)) {
			t.Fatalf("%s changed the log", name)
		}
	}
	l, _, _ := openAndRepair(t, o, Position{}, frames)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestFillCrash simulates a power failure before each operation of a repair. The repeated or
// resumed repair must produce the same log.
// Faults: D8, D19 (bytes overwritten, a segment removed), P2 (a power cut before each operation of
// the repair)
func TestFillCrash(t *testing.T) {
	mem, o, frames, segments := intactLog(t)
	rng := seededRand(t)
	for _, kind := range []string{"middle", "missing", "header", "tail"} {
		t.Run(kind, func(t *testing.T) {
			fs := mem.CrashClone(vfs.CrashCloneCfg{})
			known := Position{}
			switch s := segments[1]; kind {
			case "middle":
				b := readRaw(t, fs, s.Path)
				copy(b[segmentHeaderSize+200:s.Bytes-100], randomBytes(rng, int(s.Bytes)))
				writeRaw(t, fs, s.Path, b)
			case "missing":
				if err := fs.Remove(s.Path); err != nil {
					t.Fatal(err)
				}
			case "header":
				flip(t, fs, s.Path, 30)
			case "tail":
				last := segments[len(segments)-1]
				b := readRaw(t, fs, last.Path)
				copy(b[segmentHeaderSize:], randomBytes(rng, int(last.Bytes-segmentHeaderSize)))
				writeRaw(t, fs, last.Path, b)
			}
			syncAll(t, fs, o.Dir)
			crash := fillCrasher{t: t, fs: fs, o: o, rng: rng, frames: frames, known: known}
			crash.run()
		})
	}
}

// fillCrasher runs a repair with a simulated power failure before each operation.
type fillCrasher struct {
	t      *testing.T
	fs     *crashmem.FS
	o      Options
	rng    *rand.Rand
	frames []*Frame
	known  Position
	points int
}

func (c *fillCrasher) run() {
	o := c.o
	o.FS = c.fs
	if _, _, err := Open(o); !errors.Is(err, ErrCorrupt) {
		c.t.Fatalf("open: %v", err)
	}
	h, err := FindHole(o, c.known)
	if err != nil {
		c.t.Fatal(err)
	}
	o.FS = errorfs.Wrap(c.fs, errorfs.InjectorFunc(c.before))
	if err := Fill(o, h, peerFrames(c.frames, h), "diverged"); err != nil {
		c.t.Fatal(err)
	}
	c.check(c.fs, "at the end")
	if c.points < 8 {
		c.t.Errorf("%d crash points", c.points)
	}
}

func (c *fillCrasher) before(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() == errorfs.OpIsRead || op.Kind == errorfs.OpFileClose {
		return nil
	}
	c.points++
	for _, percent := range []int{0, 100, 50, 30} {
		c.check(c.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: c.rng}), fmt.Sprintf("%d%% kept before %v of %s", percent, op.Kind, op.Path))
	}
	return nil
}

func (c *fillCrasher) check(fs *crashmem.FS, when string) {
	o := c.o
	o.FS = fs
	l, rec, _ := openAndRepair(c.t, o, c.known, c.frames)
	defer l.Close()
	if rec.End != c.frames[len(c.frames)-1].End() || rec.Doubt {
		c.t.Fatalf("%s: end %v, doubt %v", when, rec.End, rec.Doubt)
	}
	sameFrames(c.t, readAll(c.t, l, 0), c.frames)
}

// syncAll makes changed files durable.
func syncAll(t *testing.T, fs vfs.FS, dir string) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := fs.OpenReadWrite(fs.PathJoin(dir, name), vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if err := durable.SyncDir(fs, dir); err != nil {
		t.Fatal(err)
	}
}

// TestScrub checks that corruption in an open log is found and repaired while readers and a writer
// are running, and that readers then see only the correct frames.
// Faults: D25 (bytes changed under an open log)
func TestScrub(t *testing.T) {
	mem, o, written, segments := intactLog(t)
	rng := seededRand(t)
	for i := range 120 {
		fs := mem.CrashClone(vfs.CrashCloneCfg{})
		o.FS, o.MemoryBytes = fs, 1
		if i%2 == 1 {
			o.FS = blockFS{fs}
		}
		l, _ := testOpen(t, o)
		last := chain(t, l.End(), 1, 1, 100, FrameOptions{})
		mustAppend(t, l, last...)
		frames := append(written[:len(written):len(written)], last...)
		what := ""
		for what == "" || bytes.Contains([]byte(what), []byte("removed")) || bytes.Contains([]byte(what), []byte("cut")) {
			what = corruptInPlace(t, fs, segments, rng)
		}
		holes := scrubAll(t, l, frames)
		sameFrames(t, readAll(t, l, 0), frames)
		more := chain(t, l.End(), 2, 1, 700, FrameOptions{})
		mustAppend(t, l, more...)
		if again := scrubAll(t, l, frames); again > 0 {
			t.Fatalf("%s: %d holes after %d were filled", what, again, holes)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l2, rec := testOpen(t, o)
		if rec.Doubt || !rec.Clean {
			t.Fatalf("%s: %+v", what, rec)
		}
		sameFrames(t, readAll(t, l2, 0), append(frames, more...))
		if i%10 == 0 && i > 0 && testing.Short() {
			return
		}
	}
}

// TestFillSlowly checks that a slow peer does not block the log, and that it is not an error if the
// hole is gone when the frames arrive (R12).
func TestFillSlowly(t *testing.T) {
	mem, o, frames, segments := intactLog(t)
	o.FS = mem
	l, _ := testOpen(t, o)
	flip(t, mem, segments[1].Path, segmentHeaderSize+HeaderSize+3)
	h, err := l.Scrub(testContext(t), segments[1].Seq, func(context.Context, int) error { return nil })
	if err != nil || h == nil {
		t.Fatalf("%v, %v", h, err)
	}
	in, out := io.Pipe()
	filled, reset := make(chan error, 1), make(chan error, 1)
	go func() { filled <- l.Fill(*h, in, "diverged") }()
	peer := peerFrames(frames, *h)
	if _, err := io.CopyN(out, peer, 10); err != nil {
		t.Fatal(err)
	}
	go func() { reset <- l.Reset(Position{Epoch: 9, LSN: 1000, Hash: 1}, SaveOptions{}) }()
	select {
	case err := <-reset:
		if err != nil {
			t.Fatal(err)
		}
	case <-testContext(t).Done():
		t.Error("a reset waits for a peer")
	}
	if _, err := io.Copy(out, peer); err != nil {
		t.Fatal(err)
	}
	if err := <-filled; err != nil {
		t.Fatal(err)
	}
	if names, err := listDir(mem, o.Dir); err != nil || len(names.tmp) != 0 {
		t.Fatalf("left: %+v, %v", names, err)
	}
	appendChain(t, l, 3, 100)
}

// TestScrubTail checks that ScrubTail skips the data verified by the previous call and reads
// everything newer.
func TestScrubTail(t *testing.T) {
	o := testOptions(vfs.NewMem())
	o.SegmentBytes, o.MemoryBytes = 8<<20, 1
	l, _ := testOpen(t, o)
	appendChain(t, l, 20, indexEvery/4)
	path := l.Segments()[0].Path
	look := func(bytes int64, since LSN) (LSN, bool) {
		t.Helper()
		well, hole, err := l.ScrubTail(testContext(t), bytes, since)
		if err != nil {
			t.Fatal(err)
		}
		return well, hole != nil
	}
	middle, bad := look(1<<30, 0)
	if bad || middle != l.End().LSN {
		t.Fatalf("well up to %d of %d, damage %t", middle, l.End().LSN, bad)
	}
	newer := appendChain(t, l, 20, indexEvery/4)
	flip(t, o.FS, path, segmentHeaderSize+1000) // in data that was verified earlier
	if well, bad := look(1<<30, 0); !bad || well != 0 {
		t.Fatalf("damage at the start of a whole look: well up to %d, %t", well, bad)
	}
	if well, bad := look(indexEvery, 0); bad || well != l.End().LSN {
		t.Fatalf("the tail alone: well up to %d of %d, damage %t", well, l.End().LSN, bad)
	}
	if well, bad := look(1<<30, middle); bad || well != l.End().LSN {
		t.Fatalf("behind the last look: well up to %d of %d, damage %t", well, l.End().LSN, bad)
	}
	// Just after the end of the previous scrub.
	flip(t, o.FS, path, l.Segments()[0].Bytes-newer[0].Size()*20+1000)
	if well, bad := look(1<<30, middle); !bad || well != 0 {
		t.Fatalf("damage behind the last look: well up to %d, %t", well, bad)
	}
}

// corruptInPlace corrupts bytes of an open log without replacing the file.
func corruptInPlace(t *testing.T, fs vfs.FS, segments []SegmentInfo, rng *rand.Rand) string {
	s := segments[rng.IntN(len(segments))]
	off := rng.Int64N(s.Bytes)
	b := randomBytes(rng, 1+rng.IntN(900))
	b = b[:min(int64(len(b)), s.Bytes-off)]
	f, err := fs.OpenReadWrite(s.Path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	what := fmt.Sprintf("%d random bytes at %d of segment %d", len(b), off, s.Seq)
	if _, err := f.WriteAt(b, off); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
	return what
}

// scrubAll scrubs all segments, fills the holes, and returns their number.
func scrubAll(t *testing.T, l *Log, frames []*Frame) (holes int) {
	t.Helper()
	pace := func(context.Context, int) error { return nil }
	for _, s := range l.Segments() {
		for {
			h, err := l.Scrub(testContext(t), s.Seq, pace)
			if err != nil {
				t.Fatal(err)
			}
			if h == nil {
				break
			}
			if holes++; holes > 20 {
				t.Fatalf("%v again and again", h)
			}
			fillFrom(t, l.o, *h, frames, func(h Hole, r io.Reader) error { return l.Fill(h, r, "diverged") })
		}
	}
	return holes
}

// TestDistributeJoinMarks checks that space formerly used by join marks can be divided into join
// marks again.
func TestDistributeJoinMarks(t *testing.T) {
	rng := seededRand(t)
	for range 20000 {
		slots := make([]int64, 1+rng.IntN(6))
		room := int64(0)
		for range len(slots) {
			switch rng.IntN(3) {
			case 0:
				room += HeaderSize
			case 1:
				room += 2*HeaderSize + rng.Int64N(sector)
			}
		}
		want := room
		if !distributeJoinMarks(room, slots) {
			continue // Fill would return ErrRoom and change nothing
		}
		for _, s := range slots {
			want -= s
			if s != 0 {
				if _, ok := decodeJoinMark(joinMark{size: s, begin: 1, next: 2}.append(nil)); !ok {
					t.Fatalf("a mark of %d bytes", s)
				}
			}
		}
		if want != 0 {
			t.Fatalf("%d bytes parted into %v", room, slots)
		}
	}
}
