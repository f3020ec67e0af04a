package recovery

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/test/support/testlog"
	"repld/wal"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newLog returns a log with one record in each frame, written at the given seconds after the first.
func newLog(t *testing.T, seconds ...int64) *testlog.Log {
	l := testlog.New(t, time.Unix(1, 0))
	for i, at := range seconds {
		l.Add(time.Unix(at, 0), testlog.Set(fmt.Sprint("k", i)))
	}
	return l
}

func framesOf(ctx context.Context, frames ...*wal.Frame) archive.Frames {
	return archive.Checked(ctx, func(_ wal.Position, fn func(*wal.Frame) error) error {
		for _, f := range frames {
			if err := fn(f); err != nil {
				return err
			}
		}
		return nil
	})
}

// collect returns a callback that notes the last LSN of each frame, and returns result.
func collect(lsns *[]wal.LSN, result error) func(*wal.Frame) error {
	return func(f *wal.Frame) error {
		*lsns = append(*lsns, f.Last())
		return result
	}
}

// allSources returns each kind of source for the frames of l but the first.
func allSources(t *testing.T, l *testlog.Log) map[string]func(context.Context) archive.Frames {
	files, start, frames := vfs.NewMem(), l.Frames[0].End(), l.Frames[1:]
	log, _, err := wal.Open(wal.Options{
		FS: files, Dir: "wal", Identity: wal.Identity{Cluster: "shop", Group: "g"}, SegmentBytes: 64 << 10,
	})
	must(t, err)
	t.Cleanup(func() { must(t, log.Close()) })
	must(t, log.Reset(start, wal.SaveOptions{}))
	_, err = log.AppendFrames(frames)
	must(t, err)
	about := wal.Diverged{Cluster: "shop", Group: "g", From: start, To: l.End()}
	saved, err := wal.WriteDiverged(files, "diverged", about, func(write func(*wal.Frame) error) error {
		return framesOf(t.Context(), frames...)(start, write)
	})
	must(t, err)
	var stream []byte
	for _, f := range frames {
		stream = append(stream, f.Bytes...)
	}
	ar := l.Archive(t.TempDir(), frames...)
	read := func(ctx context.Context, from wal.Position, fn func(*wal.Frame) error) error {
		return framesOf(ctx, frames...)(from, fn)
	}
	return map[string]func(context.Context) archive.Frames{
		"log":        func(ctx context.Context) archive.Frames { return FromLog(ctx, log, l.End().LSN) },
		"directory":  func(ctx context.Context) archive.Frames { return FromDir(ctx, files, "wal") },
		"quarantine": func(ctx context.Context) archive.Frames { return FromQuarantine(ctx, files, saved.Path) },
		"peer":       func(ctx context.Context) archive.Frames { return FromStream(ctx, bytes.NewReader(stream), l.End()) },
		"archive":    func(ctx context.Context) archive.Frames { return FromArchive(ctx, ar.Log) },
		"limited": func(ctx context.Context) archive.Frames {
			return WithStallLimit(ctx, time.Hour, io.ErrNoProgress, read)
		},
		"joined": func(ctx context.Context) archive.Frames {
			return Join(framesOf(ctx, frames[:2]...), nil, framesOf(ctx, frames[1:]...))
		},
	}
}

// R23: no source yields a frame that does not continue the reader's position.
func TestSourceContract(t *testing.T) {
	l := newLog(t, 2, 3, 4)
	foreign := l.Frames[1].End()
	foreign.Hash++
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for name, open := range allSources(t, l) {
		missing := wal.ErrTrimmed
		if name == "archive" {
			missing = archive.ErrGap
		}
		for _, c := range []struct {
			ctx         context.Context
			from        wal.Position
			result, err error
			want        []wal.LSN
		}{
			{from: l.Frames[0].End(), want: []wal.LSN{2, 3, 4}},
			{from: l.Frames[2].End(), want: []wal.LSN{4}},
			{from: l.End()},
			{from: l.Frames[0].End(), result: archive.ErrStop, want: []wal.LSN{2}},
			{from: l.Frames[0].End(), result: io.ErrShortWrite, err: io.ErrShortWrite, want: []wal.LSN{2}},
			{from: wal.Position{}, err: missing},
			{from: foreign, err: archive.ErrHistory},
			{ctx: canceled, from: l.Frames[0].End(), err: context.Canceled},
		} {
			var got []wal.LSN
			err := open(cmp.Or(c.ctx, t.Context()))(c.from, collect(&got, c.result))
			if !errors.Is(err, c.err) || !slices.Equal(got, c.want) {
				t.Errorf("%s after %s: %v, %v; want %v, %v", name, c.from, got, err, c.want, c.err)
			}
		}
	}
}

func TestShortStreamIsAnError(t *testing.T) {
	l := newLog(t, 2)
	var got []wal.LSN
	err := FromStream(t.Context(), bytes.NewReader(l.Frames[0].Bytes), l.End())(wal.Position{}, collect(&got, nil))
	if err == nil || len(got) != 1 {
		t.Errorf("%v, %v", got, err)
	}
}

// R12, R35: the limit is for each frame, and also holds for a read that ignores its context.
func TestStallLimit(t *testing.T) {
	l := newLog(t, 2, 3)
	synctest.Test(t, func(t *testing.T) {
		var got []wal.LSN
		read := func(_ context.Context, _ wal.Position, fn func(*wal.Frame) error) (err error) {
			for _, f := range l.Frames {
				<-time.After(59 * time.Second)
				err = errors.Join(err, fn(f))
			}
			<-t.Context().Done()
			return err
		}
		err := WithStallLimit(t.Context(), time.Minute, io.ErrNoProgress, read)(wal.Position{}, collect(&got, nil))
		if !errors.Is(err, io.ErrNoProgress) || len(got) != 3 {
			t.Errorf("%v, %v", got, err)
		}
	})
}

func TestJoinFollowsANodeThatTrimsItsLog(t *testing.T) {
	l, dir := newLog(t, 2, 3, 4), t.TempDir()
	ar := l.Archive(dir, l.Frames[0])
	joined := Join(FromArchive(t.Context(), ar.Log), framesOf(t.Context(), l.Frames[3]))
	var got []wal.LSN
	if err := joined(wal.Position{}, collect(&got, nil)); !errors.Is(err, wal.ErrTrimmed) || len(got) != 1 {
		t.Errorf("with missing frames: %v, %v", got, err)
	}
	got = nil
	err := joined(wal.Position{}, func(f *wal.Frame) error {
		l.Archive(dir, l.Frames[:3]...)
		return collect(&got, nil)(f)
	})
	if err != nil || !slices.Equal(got, []wal.LSN{1, 2, 3, 4}) {
		t.Errorf("%v, %v", got, err)
	}
}

// For every set of archived frames and every start of the node's log, a scan reads each record that
// one of them has, and names the others.
func TestScanReadsOrNamesEveryRecord(t *testing.T) {
	l := newLog(t, 2, 3, 4, 5)
	for set := 1; set < 1<<len(l.Frames); set += 2 {
		isMissing := func(f *wal.Frame) bool { return set>>(f.First-1)&1 == 0 }
		log, err := l.Archive(t.TempDir(), slices.DeleteFunc(slices.Clone(l.Frames), isMissing)...).Log(t.Context())
		must(t, err)
		start, archived, err := log.Seek(t.Context(), 0, 0, time.Time{})
		must(t, err)
		for trimmed := range l.Frames {
			var got []wal.LSN
			unread, err := Scan(start, collect(&got, nil), archived, framesOf(t.Context(), l.Frames[trimmed:]...))
			must(t, err)
			for i, f := range l.Frames {
				named := slices.ContainsFunc(unread, func(u Unread) bool { return u.IsGap() && u.First <= f.First && f.First <= u.Last })
				if lost := isMissing(f) && i < trimmed; named != lost || slices.Contains(got, f.First) == lost {
					t.Errorf("archived %05b, trimmed %d: read %v, passed over %v", set, trimmed, got, unread)
				}
			}
		}
	}
}
