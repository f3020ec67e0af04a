package store

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/wal"
)

// logAndState returns an empty log and an empty state, which stay open until the test ends.
func logAndState(t *testing.T) (*wal.Log, *State) {
	t.Helper()
	disk := vfs.NewMem()
	log, _, err := wal.Open(wal.Options{FS: disk, Dir: "wal", Identity: wal.Identity{Cluster: "shop", Group: "default", Incarnation: [16]byte{1}}})
	if err != nil {
		t.Fatal(err)
	}
	st := newState(kv.Options{FS: disk, Dir: "state"}, time.Second)
	if err := st.open(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(st.drainAndClose(), log.Close()); err != nil {
			t.Error(err)
		}
	})
	return log, st
}

// After a log truncation and a state rewind, a single commit notification lets the applier
// continue, whatever it had read ahead (R7, R12).
func TestApplierAfterTruncation(t *testing.T) {
	t.Parallel()
	log, st := logAndState(t)
	write := func(epoch wal.Epoch) {
		t.Helper()
		store, err := st.Acquire()
		if err != nil {
			t.Fatal(err)
		}
		defer st.Release()
		x := store.NewEvaluator().Begin(time.UnixMilli(1))
		if err := x.Set([]byte("key"), []byte{byte(epoch)}, 0); err != nil {
			t.Fatal(err)
		}
		w, err := log.NewWriter(wal.WriterOptions{Epoch: epoch})
		if err != nil {
			t.Fatal(err)
		}
		_, err = w.Append(x.RecordKind(), x.Effects())
		if err = errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
	}
	limit := wal.LSN(0)
	a := newApplier(log, st, 0, time.Now)
	a.limit, a.afterApply, a.beforeApply = func() wal.LSN { return limit }, func(wal.Position, []*wal.Frame) {}, func(wal.Position, []*wal.Frame) {}
	defer a.closeReader()
	step := func(to wal.LSN) {
		t.Helper()
		limit = to
		for {
			n, _, err := a.applyOnce(nil)
			if err != nil {
				t.Fatal(err)
			}
			if n == 0 {
				break
			}
		}
		if at := st.Applied().LSN; at != to {
			t.Fatalf("applied up to LSN %d, want %d", at, to)
		}
	}
	write(1)
	step(1)
	store, err := st.Acquire()
	if err != nil {
		t.Fatal(err)
	}
	_, err = store.Checkpoint("checkpoint")
	st.Release()
	if err != nil {
		t.Fatal(err)
	}
	write(1)
	keep := log.End()
	write(1)
	step(3)
	if err := st.Replace("checkpoint", func(wal.Position) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := log.TruncateTail(keep, wal.SaveOptions{Dir: "diverged", Reason: "test"}); err != nil {
		t.Fatal(err)
	}
	write(2)
	step(3)
}

// frameOf returns a frame with count records.
func frameOf(t *testing.T, prev wal.Position, at time.Time, count int) *wal.Frame {
	t.Helper()
	var records []wal.Record
	for range count {
		records = append(records, wal.Record{Kind: wal.KindMark, Payload: []byte("m")})
	}
	f, err := wal.EncodeFrame(prev, wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: at}, records)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// R7: a frame is due when its last record is committed, and, on a lagged standby, when its delay
// has passed; a promotion lifts the delay only.
func TestDueFrames(t *testing.T) {
	t.Parallel()
	log, st := logAndState(t)
	first := frameOf(t, wal.Position{}, time.Now(), 3)
	second := frameOf(t, first.End(), time.Now(), 2)
	_, err := log.AppendFrames([]*wal.Frame{first, second})
	if err != nil {
		t.Fatal(err)
	}
	a := newApplier(log, st, 0, time.Now)
	defer a.closeReader()
	due := func(limit wal.LSN) int {
		t.Helper()
		a.closeReader()
		a.limit = func() wal.LSN { return limit }
		frames, _, err := a.dueFrames(nil)
		if err != nil {
			t.Fatal(err)
		}
		return len(frames)
	}
	for limit, want := range []int{0, 0, 0, 1, 1, 2, 2} {
		if n := due(wal.LSN(limit)); n != want {
			t.Errorf("committed up to %d: %d frames are due, want %d", limit, n, want)
		}
	}
	a.delay = time.Hour
	if n := due(5); n != 0 {
		t.Errorf("%d frames are due at once, delay 1 h", n)
	}
	a.SkipDelay(true)
	if n, m := due(5), due(4); n != 2 || m != 1 {
		t.Errorf("in a promotion %d and %d frames are due, want 2 and 1", n, m)
	}
}
