package wal

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// appendEpochs appends n frames in each epoch and returns where they begin.
func appendEpochs(t *testing.T, l *Log, n int, epochs ...Epoch) (list []EpochBoundary) {
	t.Helper()
	for _, e := range epochs {
		after := l.End()
		frames := chain(t, after, n, 1, 1000, FrameOptions{Epoch: e})
		mustAppend(t, l, frames...)
		list = append(list, EpochBoundary{After: after, First: frames[0].End()})
	}
	return list
}

func epochsOf(t *testing.T, l *Log) Epochs {
	t.Helper()
	e, err := l.Epochs()
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// The epoch history survives trimming and a restart (R9).
func TestEpochsOutliveTheLog(t *testing.T) {
	o := testOptions(vfs.NewMem())
	l, _ := testOpen(t, o)
	want := appendEpochs(t, l, 30, 1, 2, 5)
	if got := epochsOf(t, l); !slices.Equal(got.List, want) || got.End != l.End() {
		t.Fatalf("%+v, want %+v", got, want)
	}
	want = append(want, appendEpochs(t, l, 30, 6, 7)...)
	if n, err := l.TruncateHead(100); n == 0 || err != nil || l.Start().Epoch < 2 {
		t.Fatalf("%d segments went, start %v: %v", n, l.Start(), err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadEpochs(o.FS, o.Dir, func(*Frame) {}); err != nil || !slices.Equal(got.List, want) || got.End != l.End() {
		t.Fatalf("while closed %+v, want %+v: %v", got, want, err)
	}
	l, _ = testOpen(t, o)
	if got := epochsOf(t, l); !slices.Equal(got.List, want) {
		t.Fatalf("after a restart %+v, want %+v", got, want)
	}
	// Truncated epochs are removed from the history.
	if _, err := l.TruncateTail(want[4].After, SaveOptions{Dir: "diverged"}); err != nil {
		t.Fatal(err)
	}
	if got := epochsOf(t, l); !slices.Equal(got.List, want[:4]) || got.End != l.End() {
		t.Fatalf("after a cut %+v, want %+v", got, want[:4])
	}
}

// An epochs marker from a different history is ignored, because another program may have replaced
// the log without updating it.
func TestEpochsOfAnotherHistory(t *testing.T) {
	o := testOptions(vfs.NewMem())
	l, _ := testOpen(t, o)
	appendEpochs(t, l, 30, 1, 2, 3)
	other := epochsOf(t, l)
	if err := l.Reset(Position{Epoch: 3, LSN: 40, Hash: 5}, SaveOptions{}); err != nil {
		t.Fatal(err)
	}
	want := appendEpochs(t, l, 60, 4)
	if err := l.dir.writeMarker(epochsFile, other); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, _ = testOpen(t, o)
	if got := epochsOf(t, l); !slices.Equal(got.List, want) {
		t.Fatalf("%+v, want %+v", got, want)
	}
}

// The common prefix of two logs extends to the earlier end of the last epoch whose boundary both
// know.
func TestEpochsCommon(t *testing.T) {
	at := func(e Epoch, lsn LSN) Position { return Position{Epoch: e, LSN: lsn, Hash: Hash(e)<<32 | Hash(lsn)} }
	open := func(e Epoch, after Position) EpochBoundary {
		return EpochBoundary{After: after, First: at(e, after.LSN+1)}
	}
	one := open(1, Position{})
	two := open(2, at(1, 10))
	history := func(end Position, list ...EpochBoundary) Epochs { return Epochs{End: end, List: list} }
	forged := two
	forged.First.Hash++
	for name, c := range map[string]struct {
		a, b Epochs
		want LSN
	}{
		"one is behind":                {history(at(1, 5), one), history(at(2, 20), one, two), 5},
		"one went on in the old epoch": {history(at(1, 15), one), history(at(2, 20), one, two), 10},
		"both left the epoch":          {history(at(3, 30), one, open(3, at(1, 12))), history(at(2, 20), one, two), 10},
		"the same epoch":               {history(at(2, 17), one, two), history(at(2, 20), two), 17},
		"nothing known":                {history(at(1, 5)), history(at(2, 20), one, two), 0},
		"nothing in common":            {history(at(2, 17), forged), history(at(2, 20), two), 0},
	} {
		if x, y := c.a.Common(c.b), c.b.Common(c.a); x != c.want || y != c.want {
			t.Errorf("%s: %d and %d, want %d", name, x, y, c.want)
		}
	}
}

// A log that starts with a snapshot inherits the source's epoch history up to the snapshot's
// position.
func TestEpochsInherited(t *testing.T) {
	from, _ := testOpen(t, testOptions(vfs.NewMem()))
	known := appendEpochs(t, from, 10, 1, 2, 3)
	o := testOptions(vfs.NewMem())
	l, _ := testOpen(t, o)
	if err := l.Reset(known[2].After, SaveOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := l.Inherit(epochsOf(t, from)); err != nil {
		t.Fatal(err)
	}
	mine := appendEpochs(t, l, 5, 4)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, _ = testOpen(t, o)
	if got := epochsOf(t, l).List; !slices.Equal(got, append(known[:2:2], mine...)) {
		t.Fatalf("%+v", got)
	}
}

// Later versions must be able to read version 1 of the epochs marker.
func TestEpochsFormat(t *testing.T) {
	const golden = `repld-wal-note 1 0e117d020d13b133
{"end":{"epoch":2,"lsn":12,"hash":"000000000000000c"},"list":[{"after":{"epoch":1,"lsn":10,"hash":"000000000000000a"},"first":{"epoch":2,"lsn":11,"hash":"000000000000000b"}}]}
`
	want := Epochs{End: Position{2, 12, 12}, List: []EpochBoundary{{After: Position{1, 10, 10}, First: Position{2, 11, 11}}}}
	var got Epochs
	if err := decodeMarker([]byte(golden), &got); err != nil || got.End != want.End || !slices.Equal(got.List, want.List) {
		t.Fatalf("%+v, %v", got, err)
	}
}

// Epochs reads no file while the frames are cached. After a restart, it reads the log at most once,
// plus a little per epoch. In this test one epoch starts at a segment boundary, many have a single
// frame, and one is longer than a segment.
func TestEpochsAreFoundInOnePass(t *testing.T) {
	var reads atomic.Int64
	o := testOptions(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt {
			reads.Add(1)
		}
		return nil
	})))
	o.SegmentBytes = 4 * indexEvery
	l, _ := testOpen(t, o)
	var want []EpochBoundary
	begin := func(frames int) { want = append(want, appendEpochs(t, l, frames, l.End().Epoch+1)...) }
	for _, frames := range []int{1, 300, 1, 1, 1500, 20, 250, 260, 7} {
		begin(frames)
	}
	for segments := len(l.mu.segs); len(l.mu.segs) == segments; {
		begin(1)
	}
	begin(600)
	reads.Store(0)
	if got := epochsOf(t, l); !slices.Equal(got.List, want) || reads.Load() != 0 {
		t.Fatalf("from memory with %d reads %+v, want none and %+v", reads.Load(), got.List, want)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, _ = testOpen(t, o)
	reads.Store(0)
	if got := epochsOf(t, l); !slices.Equal(got.List, want) {
		t.Fatalf("%+v, want %+v", got.List, want)
	}
	if most := int64(len(l.mu.segs))*o.SegmentBytes/readAhead + 2*int64(len(want)); reads.Load() > most {
		t.Errorf("%d reads for %d epochs in %d segments, want at most %d", reads.Load(), len(want), len(l.mu.segs), most)
	}
}
